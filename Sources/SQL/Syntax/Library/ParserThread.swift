import FSCPgQuery
import Glibc

/// The per-thread state of libpg_query.
///
/// The library's own initialization leaks a thread-specific data key for each thread, and a process has only 1,024 keys.
/// Worker threads come and go, so this type initializes the library instead, with one key for all threads.
///
/// A fiber never suspends inside the library, and the results come from `malloc`, so a fiber may move between two calls. Version 17
/// never learns the base of the stack, which turns its own check of the depth off. `NestingEstimate` takes the place of that check.
enum ParserThread {
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    let code = pthread_key_create(&key) { _ in pg_query_exit() }
    precondition(code == 0, "could not create a thread-specific data key")
    return key
  }()

  /// Must precede every call of libpg_query.
  static func initializeIfNeeded() {
    guard pthread_getspecific(key) == nil else { return }
    fs_pg_initialize_thread()
    pthread_setspecific(key, UnsafeRawPointer(bitPattern: 1))
  }
}
