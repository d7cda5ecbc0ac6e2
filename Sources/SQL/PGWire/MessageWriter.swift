import FSEncoding
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// Encodes messages to a client.
package struct MessageWriter {
  package var bytes: [UInt8] = []
  /// Set if the client's encoding is not UTF-8.
  var transcoder: Transcoder?

  package init() {}

  /// Appends a message without a body.
  mutating func message(_ type: Unicode.Scalar) {
    bytes.appendFields(bytesMax: 5) { fields in
      fields.write(UInt8(ascii: type))
      fields.write(Int32(4).byteSwapped)
    }
  }

  /// Appends a message with its type and length. Nothing is appended if `body` throws.
  mutating func message(_ type: Unicode.Scalar, _ body: (inout [UInt8]) throws -> Void) rethrows {
    let start = bytes.count
    message(type)
    do { try body(&bytes) } catch {
      bytes.removeSubrange(start...)
      throw error
    }
    bytes.patch(Int32(bytes.count - start - 1).byteSwapped, at: start + 1)
  }

  /// Appends an error or a notice. If it `abbreviates`, only the start of a long field is included.
  package mutating func report(_ error: SQLError, abbreviates: Bool = false) {
    let fields: [(Unicode.Scalar, String?)] = [
      ("S", error.severity.rawValue), ("V", error.severity.rawValue), ("C", error.state.code), ("M", error.message),
      ("D", error.detail),
      ("H", error.hint), ("P", error.position.map(String.init)), ("W", error.context), ("s", error.schema),
      ("t", error.table), ("d", error.dataType),
      ("c", error.column), ("n", error.constraint), ("R", error.routine),
    ]
    message(error.severity == .error || error.severity == .fatal ? "E" : "N") { [transcoder] out in
      for case (let code, let text?) in fields {
        out.append(UInt8(ascii: code))
        let isCut = abbreviates && text.utf8.count > 8_192
        out.append(terminated: isCut ? String(text.unicodeScalars.prefix(2_048)) + "..." : text, transcoder)
      }
      out.append(0)
    }
  }

  /// Appends RowDescription.
  fileprivate mutating func describe(_ columns: [ResultColumn], formats: Formats) {
    message("T") { [transcoder] out in
      out.appendBigEndian(UInt16(columns.count))
      for (position, column) in columns.enumerated() {
        out.append(terminated: column.name, transcoder)
        out.appendBigEndian(column.table)
        out.appendBigEndian(column.column)
        out.appendBigEndian(column.type.baseOID)
        out.appendBigEndian(column.type.length)
        out.appendBigEndian(
          column.type.definition == nil ? column.modifier : max(column.modifier, column.type.baseModifier))
        out.appendBigEndian(Int16(formats.isBinary(position) ? 1 : 0))
      }
    }
  }

  /// Appends DataRow. Throws 54000 if the row is larger than `bytesMax`.
  mutating func row(_ row: Int, of rows: ResultRows, bytesMax: Int) throws {
    if let transcoder {
      return try message("D") { out in
        out.appendBigEndian(UInt16(rows.columns.count))
        try rows.appendSized(row: row, to: &out, bytesMax: bytesMax, transcoder)
      }
    }
    try message("D") { out in
      out.appendBigEndian(UInt16(rows.columns.count))
      try rows.appendSized(row: row, to: &out, bytesMax: bytesMax)
    }
  }

  /// Appends CommandComplete.
  mutating func notification(_ notification: ChannelMessage) {
    message("A") { [transcoder] out in
      out.appendBigEndian(notification.processID)
      out.append(terminated: String(utf8: notification.channel), transcoder)
      out.append(terminated: String(verbatim: notification.payload), transcoder)
    }
  }

  mutating func complete(_ tag: CommandTag) {
    message("C") { out in
      withText(tag.name) { name in
        out.appendFields(bytesMax: name.count + FieldWriter.decimalBytesMax + 2) { fields in
          fields.writeBytes(name)
          if let count = tag.count {
            fields.write(UInt8(ascii: " "))
            fields.writeDecimal(UInt64(count))
          }
          fields.write(UInt8(0))
        }
      }
    }
  }
}

/// The RowDescription messages that a connection has sent recently.
///
/// All statements that share a plan share one array of columns, so comparing the addresses of the arrays finds a message.
struct RowDescriptions {
  private struct Entry {
    /// It is kept so that no other array gets its address.
    let columns: [ResultColumn]
    let formats: Formats
    let message: [UInt8]
  }

  private var entries: [Entry] = []
  private var addresses: [UnsafeRawPointer?] = []
  /// The entry that is replaced next.
  private var oldest = 0

  private static var countMax: Int { 16 }
  private static var messageBytesMax: Int { 2 << 10 }

  /// Appends RowDescription, or NoData.
  mutating func append(_ columns: [ResultColumn]?, formats: Formats, to output: inout MessageWriter) {
    guard let columns else { return output.message("n") }
    let address = columns.withUnsafeBufferPointer { UnsafeRawPointer($0.baseAddress) }
    for position in 0..<addresses.count where addresses[position] == address && entries[position].formats == formats {
      return entries[position].message.withBytes { output.bytes.appendBytes($0) }
    }
    let start = output.bytes.count
    output.describe(columns, formats: formats)
    guard output.bytes.count - start <= Self.messageBytesMax else { return }
    let entry = Entry(columns: columns, formats: formats, message: Array(output.bytes[start...]))
    if entries.count < Self.countMax {
      entries.append(entry)
      addresses.append(address)
    } else {
      entries[oldest] = entry
      addresses[oldest] = address
      oldest = (oldest + 1) % Self.countMax
    }
  }
}

extension Array where Element == UInt8 {
  mutating func append(terminated text: String, _ transcoder: Transcoder?) {
    guard let transcoder else { return append(terminated: text) }
    self += transcoder.encodeLossily(text).filter { $0 != 0 }
    append(0)
  }

  mutating func append(terminated text: String) {
    withText(text) { text in
      appendFields(bytesMax: text.count + 1) { fields in
        for byte in text where byte != 0 { fields.write(byte) }
        fields.write(UInt8(0))
      }
    }
  }
}
