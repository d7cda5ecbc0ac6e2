import FSAdmin
import FSEncoding
import Glibc

/// Reads the JSON documents that `put` and `tables create` take.
enum RowInput {
  /// The size of the largest request. Larger inputs are for `fscluster import`, which streams them.
  static let bytesMax = 16 << 20

  /// Returns the contents of a file, or of standard input for `-`.
  static func read(_ path: String) throws(CommandError) -> [UInt8] {
    let name = path == "-" ? "standard input" : path
    let descriptor = path == "-" ? dup(0) : open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .usage("cannot read \(name): \(String(cString: strerror(errno)))") }
    defer { close(descriptor) }
    if isatty(descriptor) == 1 { Console.note("Reading JSON from the terminal. Finish with Ctrl-D.") }
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 64 << 10)
    while true {
      let count = buffer.withUnsafeMutableBytes { Glibc.read(descriptor, $0.baseAddress, $0.count) }
      if count < 0, errno == EINTR { continue }
      guard count >= 0 else { throw .usage("cannot read \(name): \(String(cString: strerror(errno)))") }
      if count == 0 { return bytes }
      bytes += buffer[..<count]
      guard bytes.count <= bytesMax else {
        throw .usage(
          "\(name) is larger than \(Pretty.bytes(UInt64(bytesMax)))", next: "Load many rows with `fscluster import`.")
      }
    }
  }

  /// Splits a sequence of JSON objects, such as NDJSON or the output of jq. The server validates their values.
  static func objects(in input: [UInt8]) throws(CommandError) -> [[UInt8]] {
    try input.withBytes { (text) throws(CommandError) in
      var scanner = JSONScanner(text)
      var objects: [[UInt8]] = []
      scanner.skipSpace()
      while scanner.offset < scanner.end {
        do throws(JSONError) {
          let range = try scanner.skipValue()
          let object = JSONPart(UnsafeRawBufferPointer(rebasing: text[range]))
          if let error = object.forEachMember({ (_, _) throws(Never) in }) { throw error }
          objects.append(Array(object.text))
        } catch {
          throw .usage("row \(objects.count + 1) is not a valid JSON object", next: error.text)
        }
        scanner.skipSpace()
      }
      return objects
    }
  }
}
