import FSEncoding

/// Writes a protobuf message. Every added field is written, even if it has the default value.
package struct ProtoWriter {
  private var out = ByteWriter()

  package var bytes: [UInt8] { out.bytes }

  package init() {}

  package init(_ fill: (inout ProtoWriter) -> Void) { fill(&self) }

  package mutating func add(_ number: Int, unsigned value: UInt64) {
    out.writeVarint(UInt64(number) << 3)
    out.writeVarint(value)
  }

  mutating func add(_ number: Int, bool value: Bool) { add(number, unsigned: value ? 1 : 0) }

  /// Adds a sint64 field.
  mutating func add(_ number: Int, signed value: Int64) {
    add(number, unsigned: UInt64(bitPattern: (value << 1) ^ (value >> 63)))
  }

  mutating func add(_ number: Int, double value: Double) { add(number, fixed: value.bitPattern) }

  /// Adds a fixed64 field.
  mutating func add(_ number: Int, fixed value: UInt64) {
    out.writeVarint(UInt64(number) << 3 | 1)
    out.write(value)
  }

  package mutating func add(_ number: Int, bytes: [UInt8]) {
    out.writeVarint(UInt64(number) << 3 | 2)
    out.writeSized(bytes)
  }

  package mutating func add(_ number: Int, _ text: String) {
    out.writeVarint(UInt64(number) << 3 | 2)
    out.writeSized(text)
  }

  package mutating func add(_ number: Int, _ message: ProtoWriter) { add(number, bytes: message.bytes) }
}
