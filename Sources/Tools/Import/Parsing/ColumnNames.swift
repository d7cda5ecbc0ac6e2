import FSAdmin
import Glibc

/// A list of column names. Names are compared byte by byte, as the server compares them, and not by Unicode equivalence.
package struct ColumnNames {
  private var names: [[UInt8]]

  package init(_ names: [String] = []) { self.names = names.map { Array($0.utf8) } }

  package var count: Int { names.count }
  package var all: [String] { names.indices.map { self[$0] } }
  var hasDuplicates: Bool { Set(names).count < names.count }
  package subscript(index: Int) -> String { String(decoding: names[index], as: UTF8.self) }

  package mutating func append(_ name: Bytes) { names.append(Array(name)) }

  /// The search starts at `guess`, because the members of JSON rows usually come in the same order.
  func index(of name: Bytes, guess: Int) -> Int? {
    guard let wanted = name.baseAddress, !name.isEmpty else { return names.firstIndex(of: []) }
    var index = guess
    for _ in names.indices {
      if index >= names.count { index = 0 }
      if names[index].count == name.count, memcmp(names[index], wanted, name.count) == 0 { return index }
      index += 1
    }
    return nil
  }

  /// The exact name, or else the only name that differs just in case and in spaces, hyphens and underscores.
  func match(_ name: String) -> Int? {
    if let exact = names.firstIndex(of: Array(name.utf8)) { return exact }
    func folded(_ name: String) -> String { name.lowercased().filter { !" -_".contains($0) } }
    let wanted = folded(name)
    let similar = names.indices.filter { folded(self[$0]) == wanted }
    return similar.count == 1 ? similar[0] : nil
  }

  /// Reads a header record. Throws a usage error unless it names each column once.
  package init(header record: SourceRecord) throws(CommandError) {
    let hint = "The first line must name each column once. For a file without a header, use --columns or --no-header."
    if let error = record.error { throw .usage("cannot read the header: \(error)", next: hint) }
    names = record.fields.map { Array(record.content[$0.range]) }
    guard names.allSatisfy({ String(validating: $0, as: UTF8.self) != nil }) else {
      throw .usage("the header is not valid UTF-8", next: "Convert the file to UTF-8, for example with iconv.")
    }
    guard !zip(names, record.fields).contains(where: { !$1.isQuoted && $0.contains(ASCII.carriageReturn) }) else {
      throw .usage("the header contains a carriage return", next: "Convert the file's line breaks to LF.")
    }
    guard !names.contains([]), !hasDuplicates else {
      throw .usage("the header has an empty or repeated column name", next: hint)
    }
  }

  /// Reads the value of an option such as `--key`. It is one CSV record, so a name with a comma is written in quotes.
  package init(list: String, option: String) throws(CommandError) {
    let dialect = try Dialect(.csv)
    var record = SourceRecord()
    let count = list.utf8.count
    let scan = Array(list.utf8).withBytes { bytes in
      var scanner = DelimitedScanner(dialect, bytes: bytes, isAtEnd: true)
      return scanner.scan(into: &record)
    }
    names = record.fields.map { Array(record.content[$0.range]) }
    guard scan == .complete(length: count, consumed: count), !names.contains([]), !hasDuplicates else {
      throw .usage(
        "\(option) is not a list of distinct column names",
        next: "Separate names with commas, and quote them as in CSV: 'id,\"Last, First\"'.")
    }
  }
}
