import FSEncoding
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Names a table, its indexes and its rows for an operator. It ignores privileges, because only a superuser gets the result.
struct TableNames {
  private let descriptor: TableDescriptor
  private let session: CheckSession

  init(_ table: TableDescriptor, _ session: CheckSession) {
    descriptor = table
    self.session = session
  }

  /// The qualified name, as SQL writes it.
  var table: String { qualified(descriptor.name, in: descriptor.schema) }

  /// The table through which columns and rows are added: the top of the partition tree, or else the table itself.
  var root: String {
    let top = session.transaction.stored.ancestors(of: descriptor).last ?? descriptor
    return qualified(top.name, in: top.schema)
  }

  func qualified(_ name: String, in schema: OID) -> String {
    path(name, in: schema).map(Self.identifier).joined(separator: ".")
  }

  /// Returns the qualified name as a string constant. The input of `regclass` has no escapes, so those of the string are used.
  func regclass(_ name: String, in schema: OID) -> String {
    let text = path(name, in: schema).map(Quoting.identifier).joined(separator: ".")
    guard text.unicodeScalars.contains(where: Self.isInvisible) else { return Quoting.literal(text) }
    return "E'\(Self.escaping(text, quote: "'", with: "\\U00"))'"
  }

  private func path(_ name: String, in schema: OID) -> [String] {
    [session.transaction.stored.schemaName(schema) ?? "", name]
  }

  /// Quotes a name so that it can be copied from a terminal, to which `fscluster` prints no control character.
  static func identifier(_ name: String) -> String {
    guard name.unicodeScalars.contains(where: isInvisible) else { return Quoting.identifier(name) }
    return "U&\"\(escaping(name, quote: "\"", with: "\\+"))\""
  }

  private static func isInvisible(_ scalar: Unicode.Scalar) -> Bool {
    [.control, .format, .lineSeparator, .paragraphSeparator].contains(scalar.properties.generalCategory)
  }

  /// Writes each invisible character, backslash and `quote` as `prefix` and six hexadecimal digits.
  private static func escaping(_ text: String, quote: Unicode.Scalar, with prefix: String) -> String {
    text.unicodeScalars.map { scalar -> String in
      guard isInvisible(scalar) || scalar == quote || scalar == "\\" else { return String(scalar) }
      let digits = String(scalar.value, radix: 16)
      return prefix + String(repeating: "0", count: 6 - digits.count) + digits
    }.joined()
  }

  // MARK: - Remedies

  func reindex(_ index: IndexDescriptor) -> String {
    // A concurrent build cannot enforce an exclusion constraint or a deferrable key.
    "REINDEX INDEX \(index.conflicts == nil ? "CONCURRENTLY " : "")\(qualified(index.name, in: descriptor.schema));"
  }

  /// Statements that copy the rows to new storage, as adding a column with a volatile default does.
  var rewrite: String {
    guard descriptor.materialized == nil else { return "REFRESH MATERIALIZED VIEW \(table);" }
    return "BEGIN; ALTER TABLE \(root) ADD COLUMN fs_rewrite pg_catalog.float8 DEFAULT pg_catalog.random(); "
      + "ALTER TABLE \(root) DROP COLUMN fs_rewrite; COMMIT;"
  }

  // MARK: - Rows

  /// The columns that identify a row: those of the primary key, or else all.
  private var identifyingIDs: [UInt16] {
    descriptor.declaredPrimaryKey?.columns.map { $0.id } ?? descriptor.columns.map { $0.id }
  }

  /// Returns `(a, b)=(1, 2)`. `values` has one element for each id.
  func describe(_ values: [Datum], of ids: [UInt16]) -> String? {
    (try? descriptor.describeKey(values, columns: ids, session.statement)).map { String($0.dropFirst("Key ".count)) }
  }

  /// Describes a row of the table, or the row to which an entry of an ordered index points. It never fails, because the bytes may
  /// be damaged, and it reads no large value. Without the values, it shows `rowKey`, or else the stored key.
  func describe(_ stored: KeyedRow, in layout: TableLayout, rowKey: [UInt8]? = nil) -> String {
    let positions = identifyingIDs.map(descriptor.position(ofColumn:))
    let decoder = TupleDecoder(descriptor, positions: positions.sorted())
    guard !positions.isEmpty, positions.allSatisfy(layout.decoder.positions.contains),
      let decoded = try? layout.decodeInline(key: stored.key, row: stored.row, with: decoder),
      let text = describe(
        positions.compactMap { decoder.positions.firstIndex(of: $0) }.map { decoded[$0] }, of: identifyingIDs)
    else { return Self.describe(key: rowKey ?? stored.key) }
    return text
  }

  static func describe(key: [UInt8]) -> String { "stored key \(Hex.encode(key.dropFirst(StateKey.rowPrefixBytes)))" }
}
