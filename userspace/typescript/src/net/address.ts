// Parses and formats `host:port`.
import { isIPv4 } from 'node:net';
import { ConfigError } from '../errors.js';

const DEFAULT_PORT = 7400;
export const DEFAULT_ADDRESS = `127.0.0.1:${DEFAULT_PORT}`;

export interface Address {
  host: string;
  port: number;
}

export function parseAddress(text: string): Address {
  const match = /^(?:\[([\w:.%-]+)\]|([\w.-]+))(?::(\d+))?$/.exec(text.trim());
  const host = match?.[1] ?? match?.[2];
  const port = Number(match?.[3] ?? DEFAULT_PORT);
  if (!host || port < 1 || port > 65535) {
    throw new ConfigError(`'${text}' is not an address; write host:port or [IPv6]:port, with the port for events`);
  }
  return { host, port };
}

/** Does not resolve names, because a later connection may get another result. */
export function isLoopback({ host }: Address): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'));
}

export function formatAddress({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
