/** Connections, credentials and encodings. This package is not part of the API, and can change in any release. */
package sluice.client.internal;
