import FSAdmin
import FSCOpenSSL
import FSEncoding
import FSSealing
import Glibc

/// Reads a new password and hashes it, so that it appears neither in the process's arguments nor in a statement.
enum PasswordInput {
  private static let iterations: Int32 = 4096

  /// Returns the verifier of the first line of standard input, or of a password that is typed twice at the terminal.
  static func readVerifier(fromStandardInput: Bool) throws(CommandError) -> String {
    try verifier(of: fromStandardInput ? readLine() ?? "" : prompt(), salt: randomBytes(16))
  }

  /// Returns the SCRAM-SHA-256 verifier (RFC 5802, RFC 7677) in PostgreSQL's format.
  ///
  /// Only printable ASCII is accepted. Clients normalize other passwords with SASLprep, or do not, depending on the
  /// protocol.
  static func verifier(of password: String, salt: [UInt8]) throws(CommandError) -> String {
    guard !password.isEmpty else { throw .usage("the password is empty") }
    guard password.utf8.allSatisfy({ (0x20...0x7E).contains($0) }) else {
      throw .usage("the password contains characters other than printable ASCII")
    }
    var salted = [UInt8](repeating: 0, count: 32)
    let code = PKCS5_PBKDF2_HMAC(password, -1, salt, Int32(salt.count), iterations, EVP_sha256(), 32, &salted)
    precondition(code == 1, "OpenSSL derives a key")
    func text(_ bytes: [UInt8]) -> String { String(decoding: Base64.standard.encode(bytes), as: UTF8.self) }
    let (storedKey, serverKey) = (sha256(hmac(salted, "Client Key")), hmac(salted, "Server Key"))
    return "SCRAM-SHA-256$\(iterations):\(text(salt))$\(text(storedKey)):\(text(serverKey))"
  }

  private static func hmac(_ key: [UInt8], _ text: String) -> [UInt8] {
    var output = [UInt8](repeating: 0, count: 32)
    let result = EVP_Q_mac(nil, "HMAC", nil, "SHA256", nil, key, key.count, text, text.utf8.count, &output, 32, nil)
    precondition(result != nil, "OpenSSL computes an HMAC")
    return output
  }

  private static func prompt() throws(CommandError) -> String {
    var original = termios()
    guard tcgetattr(0, &original) == 0 else {
      throw .usage("cannot ask for a password without a terminal", next: "Pass --password-stdin.")
    }
    var silent = original
    silent.c_lflag = original.c_lflag & ~tcflag_t(ECHO) | tcflag_t(ECHONL)
    tcsetattr(0, TCSAFLUSH, &silent)
    defer { tcsetattr(0, TCSANOW, &original) }
    let entries = ["New password: ", "Enter it again: "].map { question in
      Console.write(Array(question.utf8), to: 2)
      return readLine() ?? ""
    }
    guard entries[0] == entries[1] else { throw .usage("the passwords do not match") }
    return entries[0]
  }
}
