import FSSQLSyntax
import Glibc
import Testing

@Suite struct ParserThreadTests {
  @Test func threadsThatParseDoNotUseUpThreadSpecificKeys() throws {
    for _ in 0..<sysconf(Int32(_SC_THREAD_KEYS_MAX)) {
      var thread = pthread_t()
      let code = pthread_create(
        &thread, nil,
        { _ in UnsafeMutableRawPointer(bitPattern: (try? Parser.parse(Array("SELECT 1".utf8)))?.count ?? 0) }, nil)
      try #require(code == 0)
      var statements: UnsafeMutableRawPointer?
      pthread_join(thread, &statements)
      try #require(Int(bitPattern: statements) == 1)
    }
    var key = pthread_key_t()
    try #require(pthread_key_create(&key, nil) == 0)
    pthread_key_delete(key)
  }
}
