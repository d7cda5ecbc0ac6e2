import FSCCrypt
import FSCOpenSSL
import FSSQLTypes

extension FunctionTable {
  /// The hashing and random functions of `pgcrypto`.
  package static let pgcrypto: FunctionTable = {
    var table = FunctionTable()
    for type in [SQLType.text, .bytea] {
      table.add("digest", [type, .text], .bytea) { .bytes(try Crypto.digest($0[0].bytes, $0[1].string)) }
      table.add("hmac", [type, type, .text], .bytea) {
        .bytes(try Crypto.hmac($0[0].bytes, key: $0[1].bytes, $0[2].string))
      }
    }
    table.add("crypt", [.text, .text], .text) {
      .text(try Crypto.hash(password: $0[0].bytes, salt: $0[1].string, $0.context))
    }
    table.add("gen_salt", [.text, .int4], .text, .volatile, optional: 1) {
      .text(try Crypto.salt($0[0].string, rounds: $0.optional(1)?.index ?? 0))
    }
    table.add("gen_random_bytes", [.int4], .bytea, .volatile) { call in
      guard (1...1_024).contains(call[0].index) else { throw SQLError(SQLState("39000"), "Length not in range") }
      return .bytes(try Crypto.randomBytes(call[0].index))
    }
    table.add("gen_random_uuid", [], .uuid, .volatile) { _ in .uuid(try Crypto.randomBytes(16), version: 4) }
    return table
  }()
}

/// Calls of OpenSSL and libxcrypt.
enum Crypto {
  /// The library continues after its statement is cancelled. This cost takes seconds, and each further step would double that.
  private static let blowfishCostMax = 16
  /// Up to this cost, a hash takes about 20 ms.
  private static let quickBlowfishCostMax = 8

  /// A failed call leaves an entry in the thread's queue, which TLS would mistake for its own.
  private static func unknown(_ algorithm: String) -> SQLError {
    ERR_clear_error()
    return SQLError(.invalidParameterValue, "Cannot use \"\(algorithm)\": No such hash algorithm")
  }

  static func digest(_ data: [UInt8], _ algorithm: String) throws -> [UInt8] {
    var out = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
    var count = 0
    guard EVP_Q_digest(nil, algorithm, nil, data, data.count, &out, &count) == 1 else { throw unknown(algorithm) }
    return Array(out[..<count])
  }

  static func hmac(_ data: [UInt8], key: [UInt8], _ algorithm: String) throws -> [UInt8] {
    let capacity = Int(EVP_MAX_MD_SIZE)
    var out = [UInt8](repeating: 0, count: capacity)
    var count = 0
    guard EVP_Q_mac(nil, "HMAC", nil, algorithm, nil, key, key.count, data, data.count, &out, capacity, &count) != nil
    else { throw unknown(algorithm) }
    return Array(out[..<count])
  }

  static func randomBytes(_ count: Int) throws -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    guard RAND_bytes(&bytes, Int32(count)) == 1 else {
      throw SQLError(.internalError, "could not generate random bytes")
    }
    return bytes
  }

  /// Zero rounds stand for the algorithm's default.
  static func salt(_ algorithm: String, rounds: Int) throws -> String {
    let setting: (prefix: String, count: Int, isValid: Bool) =
      switch algorithm.asciiLowercased {
      case "des": ("", 0, true)
      case "md5": ("$1$", 0, true)
      case "xdes": ("_", rounds, rounds == 0 || rounds % 2 == 1 && rounds < 1 << 24)
      case "bf": ("$2a$", rounds == 0 ? 6 : rounds, rounds == 0 || (4...31).contains(rounds))
      default: throw SQLError(.invalidParameterValue, "gen_salt: Unknown salt algorithm")
      }
    let random = try randomBytes(16).map { CChar(truncatingIfNeeded: $0) }
    var out = [CChar](repeating: 0, count: Int(CRYPT_GENSALT_OUTPUT_SIZE))
    guard setting.isValid,
      crypt_gensalt_rn(setting.prefix, UInt(setting.count), random, 16, &out, CRYPT_GENSALT_OUTPUT_SIZE) != nil
    else { throw SQLError(.invalidParameterValue, "gen_salt: Incorrect number of rounds") }
    return String(utf8: out.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) })
  }

  /// The salt selects the algorithm. The library has further ones, whose salts could demand any amount of memory or time.
  static func hash(password: [UInt8], salt: String, _ context: any FunctionContext) throws -> String {
    let invalid = SQLError(.invalidParameterValue, "invalid salt")
    let isBlowfish = salt.utf8.starts(with: "$2".utf8)
    guard isBlowfish || salt.utf8.starts(with: "$1$".utf8) || salt.utf8.first?.is("$") == false else { throw invalid }
    let cost = isBlowfish ? Int(String(utf8: salt.utf8.dropFirst(4).prefix(2))) ?? 0 : 0
    if cost > blowfishCostMax {
      throw cost > 31
        ? invalid : SQLError(.programLimitExceeded, "the cost of a bf salt cannot exceed \(blowfishCostMax)")
    }
    // Blowfish uses 72 bytes of the password, and DES uses 8.
    let isDES = salt.utf8.first?.is("$") == false && salt.utf8.first?.is("_") == false
    let phrase = password.prefix(isBlowfish ? 72 : isDES ? 8 : password.count).map { CChar(truncatingIfNeeded: $0) }
    guard phrase.count < CRYPT_MAX_PASSPHRASE_SIZE else {
      throw SQLError(.programLimitExceeded, "password is too long")
    }
    // The count of `xdes` has four digits of six bits, with the lowest first. A dot is zero.
    let hasHighCount = salt.utf8.first?.is("_") == true && !salt.utf8.dropFirst(3).starts(with: "..".utf8)
    let hash = PasswordHash(phrase: phrase, salt: salt)
    try context.checkInterrupt()
    guard
      let text = try hasHighCount || cost > quickBlowfishCostMax ? hash.computeInterruptibly(context) : hash.compute()
    else { throw invalid }
    return text
  }
}
