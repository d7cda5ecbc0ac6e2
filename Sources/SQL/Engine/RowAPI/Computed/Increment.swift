import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSSchema

/// The amounts that an increment adds to the columns of one row. A null counts as zero.
struct Increment {
  /// In the order of the request. Each is an `int`, a `float` or a `numeric`, which the column's domain need not allow.
  let amounts: RowTable.Assignments
  /// The key columns of the row that is created if there is none. Nil if the row must exist.
  let newKey: RowTable.Assignments?
  private let table: RowTable

  var positions: [Int] { amounts.map { $0.position } }

  /// Parses an object such as `{"hits":1}`. `key` is given if a missing row is to be created.
  init(json: [UInt8], creatingAt key: [Datum]?, in table: RowTable) throws {
    guard case .object(let members) = try JSONValue.parse(json), !members.isEmpty else {
      throw Rejection(
        .invalidArgument, #"An increment needs an object with an amount for each column, such as {"n":1}."#)
    }
    self.table = table
    amounts = try members.map { try Self.amount($0, in: table) }
    newKey = try key.map { values in
      var columns = RowTable.Assignments()
      try table.merge(key: values, into: &columns, isPut: true)
      return columns
    }
  }

  private static func amount(_ member: JSONValue.Member, in table: RowTable) throws -> RowTable.Assignments.Element {
    let name = table.descriptor.name
    guard let position = withText(member.name, { table.facade.column(named: $0, guess: 0) }) else {
      throw Rejection(.unknownColumn, "Table \(name) has no column \(member.name).", table: name)
    }
    guard !table.keyPositions.contains(position) else {
      throw Rejection(.invalidArgument, "Column \(member.name) is part of the key, and cannot be incremented.")
    }
    let type = table.descriptor.columns[position].type
    guard [.int2, .int4, .int8, .float4, .float8, .numeric].contains(type) else {
      throw Rejection(.typeMismatch, "Column \(member.name) is not a number, and cannot be incremented.", table: name)
    }
    var text = member.value.bytes
    if case .number = member.value, type == .numeric { text = [UInt8(ascii: "\"")] + text + [UInt8(ascii: "\"")] }
    guard let value = text.withBytes({ JSONPart($0).value(type.rowType) }), value != .null else {
      throw Rejection(
        .typeMismatch, "The amount for column \(member.name) is not a valid \(type.rowType.name).", table: name)
    }
    return (position, Datum(value))
  }

  /// Returns the values to write, given the locked row or nil if there is none. Throws 22003 if a sum does not fit its column.
  func assignments(for old: [Datum]?) throws -> RowTable.Assignments {
    let sums: RowTable.Assignments = try amounts.map { position, amount in
      (position, try sum(old?[position] ?? .null, amount, at: position))
    }
    return old == nil ? sums + (newKey ?? []) : sums
  }

  private func sum(_ old: Datum, _ amount: Datum, at position: Int) throws -> Datum {
    var overflow: SQLError {
      SQLError(
        .numericValueOutOfRange, "the sum is out of range for column \"\(table.descriptor.columns[position].name)\"")
    }
    switch amount {
    case .int(let amount):
      let (sum, hasOverflowed) = amount.addingReportingOverflow(old.isNull ? 0 : old.int)
      guard !hasOverflowed else { throw overflow }
      return try table.datum(.int64(sum), for: position)
    case .float(let amount):
      let base = old.isNull ? 0 : old.float
      guard (base + amount).isFinite || !base.isFinite else { throw overflow }
      return try table.datum(.float64(base + amount), for: position)
    default:
      let sum = old.isNull ? amount.numeric : old.numeric + amount.numeric
      return try table.fitted(.numeric(sum.checked()), for: position)
    }
  }
}
