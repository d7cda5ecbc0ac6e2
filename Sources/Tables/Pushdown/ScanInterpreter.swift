import FSPrimitives
import FSSchema

/// Runs a `ScanProgram` on the rows of one request.
package final class ScanInterpreter {
  private let program: ScanProgram
  private let limit: Int
  private let registers: UnsafeMutablePointer<ScanRegister>
  /// Each column's value in rows that are older than the column.
  private var missing: [ScanRegister] = []
  /// The cells of those values and of the constants.
  private var cells: [UnsafeMutableRawBufferPointer] = []
  @exclusivity(unchecked) private var rows = ByteWriter()
  @exclusivity(unchecked) private var rowCount = 0
  @exclusivity(unchecked) private var groups: PartialGroups?
  private var hasInvalidRow = false
  /// Whether the result has no space for another row.
  @exclusivity(unchecked) package private(set) var isFull = false

  /// `limit` is the number of rows that the result may have. The seed should differ between requests.
  package init(_ program: ScanProgram, limit: Int, seed: UInt64) {
    (self.program, self.limit) = (program, min(limit, ScanResult.countMax))
    groups = program.grouping.map { PartialGroups($0, seed: seed) }
    registers = .allocate(capacity: program.registerCount)
    registers.initialize(repeating: .null, count: program.registerCount)
    missing = program.columns.map { register(for: $0.missing) }
    for (position, value) in program.constants.enumerated() {
      registers[missing.count + position] = register(for: value)
    }
  }

  deinit {
    registers.deallocate()
    for cell in cells { cell.deallocate() }
  }

  private func register(for value: ScanProgram.Value) -> ScanRegister {
    guard let cell = value.cell else { return .null }
    let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: cell.count, alignment: 1)
    copy.copyBytes(from: cell)
    cells.append(copy)
    return ScanRegister(UnsafeRawBufferPointer(copy), value.encoding)
  }

  /// Processes a valid row of a key-value table. Requires that the result is not full.
  package func add(_ row: UnsafeRawBufferPointer) {
    do throws(DecodeError) { try load(KeyValueTable.value(in: row)) } catch {
      return (hasInvalidRow, isFull) = (true, true)
    }
    let passes = run()
    guard passes != false else { return }
    if passes == nil || groups?.add(registers) != true {
      for column in missing.indices { rows.writeCell(registers[column].cell) }
      rowCount += 1
    }
    isFull =
      rowCount == limit || groups?.count == ScanResult.countMax
      || rows.count + (groups?.byteCount ?? 0) >= TransactionLimits.responseBytes
  }

  package var result: ScanResult {
    var result = ScanResult()
    (result.rows, result.rowCount, result.hasInvalidRow) = (rows.bytes, rowCount, hasInvalidRow)
    (result.groups, result.groupCount) = (groups?.encoded ?? [], groups?.count ?? 0)
    return result
  }

  /// Sets the registers of the columns.
  @inline(__always) private func load(_ value: UnsafeRawBufferPointer) throws(DecodeError) {
    var reader = ByteReader(value)
    if program.readsIndex { _ = try reader.readSized(limit: value.count) }
    guard try reader.read(UInt8.self) == StoredCell.rowFormat else { throw .invalid("an unknown row format") }
    let lastColumn = try reader.readVarint()
    var (id, cell) = (UInt64.zero, UnsafeRawBufferPointer(start: nil, count: 0))
    for position in program.columns.indices {
      let wanted = UInt64(program.columns[position].id)
      while id < wanted, !reader.isAtEnd {
        (id, cell) = (try reader.readVarint(), try reader.readSized(limit: value.count))
      }
      registers[position] =
        id == wanted
        ? ScanRegister(cell, program.columns[position].missing.encoding)
        : wanted > lastColumn ? missing[position] : .null
    }
  }

  /// Returns whether the row passes the filter, or nil if only the session can tell.
  @inline(__always) private func run() -> Bool? {
    var target = registers + program.columns.count + program.constants.count
    for instruction in program.instructions {
      guard let value = registers[instruction.left].applying(instruction.opcode, registers[instruction.right]) else {
        return nil
      }
      if instruction.opcode == .require, !value.isTrue { return false }
      target.pointee = value
      target += 1
    }
    return true
  }
}
