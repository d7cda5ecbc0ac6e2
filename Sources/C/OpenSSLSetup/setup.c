#include <openssl/crypto.h>

// Keeps OpenSSL from freeing its global state in exit(), when another thread may still be using it. This must precede every other
// use of OpenSSL, so it runs when the program is loaded.
__attribute__((constructor)) static void disable_openssl_cleanup(void) { OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL); }
