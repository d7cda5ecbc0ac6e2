extension SQLType {
  @inlinable package static var aclitem: SQLType { SQLType(1033) }
}

/// A value of the type `aclitem`, such as `alice=r*w/admin`: the privileges that one role has granted to another.
///
/// Its datum is the canonical text, so it has the names that the roles had when it was made.
package struct AccessItem {
  /// Empty for PUBLIC.
  package var grantee: String
  package var grantor: String
  /// The letters of the privileges, and of those that have the grant option. Never iterated.
  package var privileges: Set<Character> = []
  package var grantable: Set<Character> = []

  /// The letters in the order in which they are printed.
  private static let letters = "arwdDxtXUCTcsAm"
  /// The OID of the bootstrap superuser, who is the default grantor.
  private static let administrator: OID = 10

  package init(grantee: String, grantor: String) {
    self.grantee = grantee
    self.grantor = grantor
  }

  /// Reads `[group | user] grantee=letters[/grantor]`. A missing grantor is empty. Throws 22P02.
  package init(text: [UInt8]) throws {
    var rest = text[...]
    grantee = Self.readName(&rest)
    grantor = ""
    if rest.first?.is("=") == false, grantee == "group" || grantee == "user" { grantee = Self.readName(&rest) }
    guard rest.popFirst()?.is("=") == true else { throw SQLError.invalidText(.aclitem, text) }
    var last: Character?
    while let byte = rest.first, byte.isLetter || byte.is("*") {
      rest.removeFirst()
      let letter = Character(Unicode.Scalar(byte))
      if letter == "*" {
        if let last { grantable.insert(last) }
        continue
      }
      guard Self.letters.contains(letter) else { throw SQLError.invalidText(.aclitem, text) }
      privileges.insert(letter)
      last = letter
    }
    if rest.first?.is("/") == true {
      rest.removeFirst()
      grantor = Self.readName(&rest)
      guard !grantor.isEmpty else { throw SQLError.invalidText(.aclitem, text) }
    }
    guard rest.allSatisfy(\.isSpace) else { throw SQLError.invalidText(.aclitem, text) }
  }

  /// Like `init(text:)`, but also requires that the roles exist. Throws 22P02 or 42704.
  init(text: [UInt8], _ context: any TypeContext) throws {
    try self.init(text: text)
    for name in [grantee, grantor] where !name.isEmpty {
      _ = try context.oid(named: Quoting.identifier(name), as: .regrole)
    }
    if grantor.isEmpty { grantor = try context.name(of: Self.administrator, as: .regrole) ?? "" }
  }

  /// Reads a name that may have quoted parts, and the spaces around it. Its case is kept.
  private static func readName(_ rest: inout ArraySlice<UInt8>) -> String {
    var name: [UInt8] = []
    var isQuoted = false
    rest = rest.drop(while: \.isSpace)
    while let byte = rest.first, isQuoted || byte.is("\"") || isPlain(byte) || byte >= 0x80 {
      rest.removeFirst()
      if !byte.is("\"") {
        name.append(byte)
      } else if isQuoted, rest.first == byte {
        name.append(rest.removeFirst())
      } else {
        isQuoted.toggle()
      }
    }
    rest = rest.drop(while: \.isSpace)
    return String(utf8: name)
  }

  private static func isPlain(_ byte: UInt8) -> Bool { byte.isLetter || byte.isDigit || byte.is("_") }

  package var text: String {
    func quoted(_ name: String) -> String {
      guard !name.utf8.allSatisfy(Self.isPlain) else { return name }
      return "\"" + String(utf8: name.utf8.flatMap { $0.is("\"") ? [$0, $0] : [$0] }) + "\""
    }
    let granted: [String] = Self.letters.filter(privileges.contains).map {
      String($0) + (grantable.contains($0) ? "*" : "")
    }
    return "\(quoted(grantee))=\(granted.joined())/\(quoted(grantor))"
  }

  /// Whether this item has the same roles as the other, and at least its privileges and grant options.
  package func includes(_ other: AccessItem) -> Bool {
    grantee.utf8.elementsEqual(other.grantee.utf8) && grantor.utf8.elementsEqual(other.grantor.utf8)
      && privileges.isSuperset(of: other.privileges) && grantable.isSuperset(of: other.grantable)
  }
}
