import FSAdmin
import FSEncoding
import FSSchema

/// Derives a table's columns from all records of a file, for `--create`.
///
/// **Invariant.** A column gets a type only if that type holds every one of its values exactly. A single exception anywhere in the
/// file makes the column text (json for JSON input), which stores any value as it is written.
package struct SchemaInference {
  package struct InferredColumn: Equatable {
    package var name: String
    package var type: ColumnType
    package var isKey: Bool
    /// Explains a surprising type.
    package var note: String?
  }

  /// The types that can hold a value, or all values of a column.
  private struct Candidates: OptionSet {
    let rawValue: UInt16
    static let bool = Self(rawValue: 1)
    /// PostgreSQL's `t` and `f`.
    static let letterBool = Self(rawValue: 2)
    static let int64 = Self(rawValue: 4)
    static let decimal = Self(rawValue: 8)
    /// Whole numbers are spelled `1` in the first and `1.0` in the second. A float64 column could not tell the two apart.
    static let plainFloat = Self(rawValue: 16)
    static let pointFloat = Self(rawValue: 32)
    static let timestamp = Self(rawValue: 64)
    static let uuid = Self(rawValue: 128)
    static let hexBytes = Self(rawValue: 256)
    static let jsonString = Self(rawValue: 512)
    static let float64: Self = [.plainFloat, .pointFloat]
  }

  private struct Profile {
    /// Nil before the first value that is not null.
    var candidates: Candidates?
    var sawTrue = false
    var sawFalse = false
    var isBinary = false
    var note: String?
  }

  private let format: FileFormat
  private let options: ConversionOptions
  private var names: ColumnNames
  private var profiles: [Profile]

  /// `header` names the fields of a delimited file.
  init(format: FileFormat, header: ColumnNames?, options: ConversionOptions) {
    self.format = format
    self.options = options
    names = header ?? ColumnNames()
    profiles = Array(repeating: Profile(), count: names.count)
  }

  /// Ignores a malformed record, which the import rejects. Throws if the file has more columns than a table can have.
  package mutating func add(_ record: SourceRecord) throws(CommandError) {
    guard record.error == nil else { return }
    guard format.isDelimited else { return try addMembers(of: record) }
    guard record.fields.count == profiles.count else { return }
    record.content.withBytes { content in
      for (column, field) in record.fields.enumerated() where !field.isNull {
        let text = content.slice(field.range)
        // MySQL writes binary values as raw bytes.
        if format.isMySQL, String(validating: text, as: UTF8.self) == nil { profiles[column].isBinary = true }
        guard profiles[column].candidates != [] else { continue }
        if text.spells("t") { profiles[column].sawTrue = true }
        if text.spells("f") { profiles[column].sawFalse = true }
        narrow(column, to: candidates(text: text, isQuoted: field.isQuoted), text, line: record.line)
      }
    }
  }

  private mutating func addMembers(of record: SourceRecord) throws(CommandError) {
    try record.bytes.withBytes { (bytes) throws(CommandError) in
      let object = JSONPart(bytes)
      guard object.forEachMember({ _, _ in }) == nil else { return }
      var column = -1
      _ = try object.forEachMember { (name, value) throws(CommandError) in
        column = try index(of: name, guess: column + 1)
        guard !value.isNull, profiles[column].candidates != [], let fitting = candidates(json: value) else { return }
        narrow(column, to: fitting, value.text, line: record.line)
      }
    }
  }

  private mutating func index(of name: Bytes, guess: Int) throws(CommandError) -> Int {
    if let index = names.index(of: name, guess: guess) { return index }
    guard names.count < TableLimits.columnsMax else {
      throw .usage("the file has more than \(TableLimits.columnsMax) columns")
    }
    names.append(name)
    profiles.append(Profile())
    return names.count - 1
  }

  private mutating func narrow(_ column: Int, to fitting: Candidates, _ text: Bytes, line: Int) {
    let before = profiles[column].candidates
    let after = before?.intersection(fitting) ?? fitting
    profiles[column].candidates = after
    guard after.isEmpty else { return }
    if let time = TimeText(text), time.hasTimeOfDay, time.offsetSeconds == nil, options.timeZone == nil {
      profiles[column].note = "times without a zone; --time-zone makes them timestamps"
    } else if before != nil || NumberText(text) != nil || TimeText(text)?.isTruncated == true {
      profiles[column].note = "to keep \(text.excerpt) on line \(line) as it is written"
    }
  }

  // MARK: Values

  private func candidates(text: Bytes, isQuoted: Bool) -> Candidates {
    // Quotes mark a number as text. Some programs quote every time, so they say nothing about the other types.
    if !isQuoted {
      if let number = NumberText(text) { return candidates(number) }
      if text.spells("true") || text.spells("false") { return .bool }
      if text.spells("t") || text.spells("f") { return .letterBool }
    }
    if let time = TimeText(text) {
      let offsets = time.offsetSeconds.map { [$0] } ?? options.timeZone?.offsets(at: time)
      // A time that a clock change makes ambiguous is still a time. Its row is rejected with that reason.
      let isInRange = offsets?.allSatisfy { time.instant(offset: $0) != nil } ?? false
      return time.hasTimeOfDay && !time.isTruncated && isInRange ? .timestamp : []
    }
    if isLowercaseUUID(text) { return .uuid }
    let readsHex = options.bytes == .hex || options.bytes == nil && !format.isMySQL
    return readsHex && text.starts(with: "\\x".utf8) && ValueConverter.decodeHex(text) != nil ? .hexBytes : []
  }

  /// Nil for invalid JSON. Strings stay text, because JSON already says what they are.
  private func candidates(json value: JSONPart) -> Candidates? {
    if value.text[0] == ASCII.quote { return .jsonString }
    if value.text.spells("true") || value.text.spells("false") { return .bool }
    guard let number = NumberText(value.text), number.isJSON else { return value.value(.json) == nil ? nil : [] }
    if format == .sqliteJSON, !number.isInteger { return Double(number.string)?.isFinite == true ? .float64 : [] }
    let fitting = candidates(number)
    return fitting.isDisjoint(with: .float64) ? fitting : fitting.union(.float64)
  }

  private func candidates(_ number: NumberText) -> Candidates {
    var fitting: Candidates = []
    if number.isCanonicalInt64 { fitting.insert(.int64) }
    if number.isCanonicalDecimal { fitting.insert(.decimal) }
    if number.isCanonicalFloat64 {
      fitting.insert(number.isInteger ? .plainFloat : number.endsInPointZero ? .pointFloat : .float64)
    }
    return fitting
  }

  private func isLowercaseUUID(_ text: Bytes) -> Bool {
    text.count == 36
      && text.enumerated().allSatisfy { index, byte in
        [8, 13, 18, 23].contains(index) ? byte == UInt8(ascii: "-") : Hex.value(byte).map(Hex.digit) == byte
      }
  }

  // MARK: The result

  private func type(of profile: Profile, isKey: Bool) -> ColumnType {
    if profile.isBinary { return .bytes }
    guard let candidates = profile.candidates, !candidates.contains(.jsonString) else { return .text }
    let isFloat = !isKey && !candidates.isDisjoint(with: .float64)
    if candidates.contains(.bool) || candidates.contains(.letterBool) && profile.sawTrue && profile.sawFalse {
      return .bool
    }
    if candidates.contains(.int64) { return .int64 }
    // The API returns a decimal as a string, so float64 is closer to a JSON number.
    if isFloat, !format.isDelimited { return .float64 }
    if candidates.contains(.decimal) { return .decimal }
    if isFloat { return .float64 }
    if candidates.contains(.timestamp) { return .timestamp }
    if candidates.contains(.uuid) { return .uuid }
    if candidates.contains(.hexBytes) { return .bytes }
    return format.isDelimited || format == .sqliteJSON ? .text : .json
  }

  /// The columns in the file's order, and the names of the key columns in key order. Throws if `key` cannot be the primary key.
  package func schema(key: ColumnNames) throws(CommandError) -> (columns: [InferredColumn], key: [String]) {
    var keyColumns: [Int] = []
    for name in key.all {
      guard let column = names.match(name) else {
        let hint = names.all.count == 1 ? " If that is several columns, set --delimiter." : ""
        throw .usage(
          "the file has no key column `\(name)`", next: "It has: \(names.all.joined(separator: ", ")).\(hint)")
      }
      keyColumns.append(column)
    }
    let columns = profiles.enumerated().map { index, profile in
      let isKey = keyColumns.contains(index)
      let type = type(of: profile, isKey: isKey)
      let note = type == .timestamp ? "stored in UTC" : type == .bytes ? nil : profile.note
      return InferredColumn(name: names[index], type: type, isKey: isKey, note: note)
    }
    if let column = columns.first(where: { $0.isKey && !$0.type.canBeKey }) {
      throw .usage(
        "the column `\(column.name)` cannot be a key: it has to be json" + (column.note.map { ", \($0)" } ?? ""),
        next: "Choose another column with --key, or describe the table with --schema FILE.")
    }
    return (columns, keyColumns.map { names[$0] })
  }
}
