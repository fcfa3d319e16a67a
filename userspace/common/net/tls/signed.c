/*
 * signed.c - see signed.h.
 */
#include "net/tls/signed.h"

#include <openssl/pem.h> /* cms.h has PEM only behind this */

#include <errno.h>
#include <openssl/cms.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>

#include "net/tls/tls_internal.h"

/* All that is in b, terminated. */
static int take(char **ret, BIO *b, size_t max)
{
    char *from;
    long n = BIO_get_mem_data(b, &from);
    char *to = n >= 0 && (size_t)n <= max ? malloc((size_t)n + 1) : NULL;

    if (to == NULL)
        return n >= 0 && (size_t)n <= max ? -ENOMEM : -EFBIG;
    if (n > 0)
        memcpy(to, from, (size_t)n);
    to[n] = '\0';
    *ret = to;
    return (int)n;
}

int signed_make(char **ret, struct tls_context *x, const char *text, size_t bytes)
{
    STACK_OF(X509) *between = NULL; /* the intermediate CAs, borrowed */
    CMS_ContentInfo *cms = NULL;
    BIO *in, *out;
    SSL_CTX *ctx;
    int n = -ENOMEM;

    if (bytes > SIGNED_TEXT_BYTES_MAX)
        return -EFBIG;
    ctx = tls_context_take(x);
    SSL_CTX_get0_chain_certs(ctx, &between);
    in = BIO_new_mem_buf(text, (int)bytes);
    out = BIO_new(BIO_s_mem());
    if (in != NULL && out != NULL)
        cms = CMS_sign(SSL_CTX_get0_certificate(ctx), SSL_CTX_get0_privatekey(ctx), between, in,
                       CMS_BINARY | CMS_NOSMIMECAP);
    if (cms != NULL && PEM_write_bio_CMS(out, cms) == 1)
        n = take(ret, out, SIGNED_BYTES_MAX);
    CMS_ContentInfo_free(cms);
    SSL_CTX_free(ctx);
    BIO_free(in);
    BIO_free(out);
    ERR_clear_error();
    return n;
}

/* The time of signing, as the signer states it, or -1. It is covered by the signature, so it is as
 * credible as the text. */
static int64_t time_of(CMS_SignerInfo *s)
{
    int at = CMS_signed_get_attr_by_NID(s, NID_pkcs9_signingTime, -1);
    ASN1_TYPE *t = at >= 0 ? X509_ATTRIBUTE_get0_type(CMS_signed_get_attr(s, at), 0) : NULL;
    int64_t time_s;

    if (t == NULL || (t->type != V_ASN1_UTCTIME && t->type != V_ASN1_GENERALIZEDTIME) ||
        certificate_time((const ASN1_TIME *)t->value.asn1_string, &time_s) < 0)
        return -1;
    return time_s;
}

/* A store that trusts only these CAs, and checks certificates as of that time. */
static X509_STORE *store_new(const struct certificate_list *ca, int64_t time_s)
{
    X509_STORE *s = X509_STORE_new();
    X509_VERIFY_PARAM *p = s != NULL ? X509_STORE_get0_param(s) : NULL;
    bool ok = p != NULL && X509_VERIFY_PARAM_set_purpose(p, X509_PURPOSE_ANY) == 1 &&
              X509_STORE_set_flags(s, X509_V_FLAG_PARTIAL_CHAIN) == 1;

    for (unsigned i = 0; ok && i < ca->n; i++)
        ok = X509_STORE_add_cert(s, ca->at[i]) == 1;
    if (!ok) {
        X509_STORE_free(s);
        return NULL;
    }
    X509_VERIFY_PARAM_set_depth(p, TLS_INTERMEDIATES_MAX);
    X509_VERIFY_PARAM_set_time(p, time_s);
    return s;
}

static int verify(char **ret, struct certificate *ret_signer, int64_t time_s, CMS_ContentInfo *cms,
                  const struct certificate_list *ca, char error[TLS_ERROR_BYTES])
{
    X509_STORE *store = store_new(ca, time_s);
    BIO *out = BIO_new(BIO_s_mem());
    STACK_OF(X509) *signers = NULL;
    const char *why;
    int rc;

    if (store == NULL || out == NULL)
        rc = tls_refuse(error, -ENOMEM, "no memory");
    else if (CMS_verify(cms, NULL, store, NULL, out, CMS_BINARY) != 1 ||
             (signers = CMS_get0_signers(cms)) == NULL || sk_X509_num(signers) != 1)
        rc = tls_refuse(
            error, -EACCES,
            "the signature is wrong: the text was changed, or "
            "whoever signed it has no certificate of this CA (one of another time, perhaps)");
    else if (certificate_read(sk_X509_value(signers, 0), ret_signer, &why) < 0)
        rc = tls_refuse(error, -EACCES, "the certificate of whoever signed it %s", why);
    else if (ret_signer->role != CERTIFICATE_NODE)
        rc = tls_refuse(error, -EACCES, "it was not signed by a node, but by one whose role is %s",
                        certificate_role_name(ret_signer->role));
    else if ((rc = take(ret, out, SIGNED_TEXT_BYTES_MAX)) < 0)
        rc = tls_refuse(error, rc, "the text cannot be used: %s", strerror(-rc));
    sk_X509_free(signers);
    X509_STORE_free(store);
    BIO_free(out);
    return rc;
}

int signed_open(char **ret, struct certificate *ret_signer, int64_t *ret_time_s, const char *pem,
                size_t bytes, const char *ca_path, char error[TLS_ERROR_BYTES])
{
    STACK_OF(CMS_SignerInfo) * signers;
    CMS_ContentInfo *cms = NULL;
    const char *why;
    struct certificate_list ca;
    BIO *in;
    int rc;

    if (bytes > SIGNED_BYTES_MAX)
        return tls_refuse(error, -EFBIG, "it is longer than 16 KiB");
    rc = certificate_load_list(ca_path, &ca, &why);
    if (rc < 0)
        return tls_refuse(error, rc, "%s %s", ca_path, why);
    in = BIO_new_mem_buf(pem, (int)bytes);
    if (in != NULL)
        cms = PEM_read_bio_CMS(in, NULL, NULL, NULL);
    /* Of others this gives NULL, too. */
    signers = cms != NULL ? CMS_get0_SignerInfos(cms) : NULL;
    if (signers == NULL || sk_CMS_SignerInfo_num(signers) != 1)
        rc = tls_refuse(error, -EBADMSG, "it is no text that one has signed, in PEM");
    else if ((*ret_time_s = time_of(sk_CMS_SignerInfo_value(signers, 0))) < 0)
        rc = tls_refuse(error, -EBADMSG, "it does not say when it was signed");
    else
        rc = verify(ret, ret_signer, *ret_time_s, cms, &ca, error);
    CMS_ContentInfo_free(cms);
    BIO_free(in);
    certificate_list_free(&ca);
    ERR_clear_error();
    return rc;
}
