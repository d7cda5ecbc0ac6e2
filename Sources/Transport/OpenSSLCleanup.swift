import FSCOpenSSL

/// Keeps OpenSSL from freeing its global state in `exit`, when a detached thread may still be using it. Must be called
/// before any other use of OpenSSL.
package func disableOpenSSLCleanupAtExit() {
  let noAtExit: UInt64 = 0x0008_0000  // OPENSSL_INIT_NO_ATEXIT
  _ = OPENSSL_init_crypto(noAtExit, nil)
}
