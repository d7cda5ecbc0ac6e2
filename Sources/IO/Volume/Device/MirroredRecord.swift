import FSEncoding
import FSPrimitives
import FSRing

/// A checksummed record that is stored twice, once in each half of an extent (Docs/Internals/Formats-device.md).
///
/// An update writes the first copy durably, then the second, and takes effect only after both. A crash therefore tears
/// at most one copy, and the loss of either copy never undoes an update that has taken effect. This requires both
/// copies to be intact and equal before an update, which `FoundRecord.repair` ensures.
struct MirroredRecord: Equatable {
  enum Kind: String {
    case label = "FSDevice"
    case manifest = "FSLaneMf"
  }

  /// Why a record cannot be read. The description is a predicate, such as "is corrupt".
  enum Problem: Error, Equatable, CustomStringConvertible {
    case absent, corrupt
    case version(UInt32)
    case unreadable(SystemError)

    var description: String {
      switch self {
      case .absent: "is missing"
      case .corrupt: "is corrupt"
      case .version(let found): "has format version \(found), but this release reads \(MirroredRecord.version)"
      case .unreadable(let error): "cannot be read: \(systemText(error.code))"
      }
    }
  }

  static let version: UInt32 = 1
  static let copyOffsets = [0, Extent.bytes / 2]
  private static let headerBytes = 36
  private static let checksumOffset = 12
  private static let payloadBytesMax = Int(Extent.bytes / 2) - headerBytes

  let kind: Kind
  /// The ID of the device.
  let device: UInt64
  /// Increases with each update.
  var generation: UInt64
  var payload: [UInt8]

  /// Returns one copy, padded to whole blocks of 4096 bytes.
  func encoded() -> IOBuffer {
    precondition(payload.count <= Self.payloadBytesMax, "a record fits in half an extent")
    var writer = ByteWriter(continuing: Array(kind.rawValue.utf8))
    writer.write(Self.version)
    writer.write(UInt32(0))
    writer.write(device)
    writer.write(generation)
    writer.write(UInt32(payload.count))
    writer.writeBytes(payload)
    writer.patch(crc32c(writer.bytes), at: Self.checksumOffset)
    let buffer = IOBuffer(count: wholeBlocks(writer.count))
    buffer.memory.bytes.copyBytes(from: writer.bytes)
    return buffer
  }

  /// Durably writes the copies at `offsets`, one after the other. Blocks.
  func write(to medium: any DeviceMedium, in extent: Extent, offsets: [UInt64] = copyOffsets) throws(SystemError) {
    let buffer = encoded()
    defer { withExtendedLifetime(buffer) {} }
    for offset in offsets {
      try medium.write(buffer.memory.readOnly, at: extent.offset + offset)
      try medium.flush()
    }
  }

  /// Returns the newer intact copy, and the offsets of the copies that differ from it. Blocks.
  static func read(
    _ kind: Kind, from medium: any DeviceMedium, in extent: Extent
  ) throws(Problem) -> (record: MirroredRecord, staleOffsets: [UInt64]) {
    var copies: [MirroredRecord?] = []
    var worst = Problem.absent
    for offset in copyOffsets {
      do throws(Problem) { copies.append(try readCopy(kind, from: medium, at: extent.offset + offset)) } catch {
        // A copy with another version may be the newer one.
        if case .version = error { throw error }
        if error != .absent { worst = error }
        copies.append(nil)
      }
    }
    guard let newest = copies.compactMap({ $0 }).max(by: { $0.generation < $1.generation }) else { throw worst }
    return (newest, zip(copyOffsets, copies).filter { $1 != newest }.map { $0.0 })
  }

  private static func readCopy(
    _ kind: Kind, from medium: any DeviceMedium, at offset: UInt64
  ) throws(Problem) -> MirroredRecord {
    func read(_ count: Int) throws(Problem) -> [UInt8] {
      let buffer = AlignedBuffer(count: wholeBlocks(count))
      do throws(SystemError) { try medium.read(into: buffer.bytes, at: offset) } catch { throw .unreadable(error) }
      return Array(buffer.bytes[..<count])
    }
    let header = try read(headerBytes)
    guard header.starts(with: kind.rawValue.utf8) else { throw .absent }
    func field<T: FixedWidthInteger & BitwiseCopyable>(at offset: Int, as: T.Type) -> T {
      header.withUnsafeBytes { T(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: T.self)) }
    }
    let payloadBytes = Int(field(at: 32, as: UInt32.self))
    guard payloadBytes <= payloadBytesMax else { throw .corrupt }
    var bytes = try read(headerBytes + payloadBytes)
    bytes.replaceSubrange(checksumOffset..<checksumOffset + 4, with: [0, 0, 0, 0])
    guard crc32c(bytes) == field(at: checksumOffset, as: UInt32.self) else { throw .corrupt }
    guard field(at: 8, as: UInt32.self) == version else { throw .version(field(at: 8, as: UInt32.self)) }
    return MirroredRecord(
      kind: kind, device: field(at: 16, as: UInt64.self), generation: field(at: 24, as: UInt64.self),
      payload: Array(bytes[headerBytes...]))
  }
}

/// A decoded record as it was found on a device.
struct FoundRecord<Value> {
  let value: Value
  let record: MirroredRecord
  let extent: Extent
  let staleOffsets: [UInt64]

  static func read(
    _ kind: MirroredRecord.Kind, from medium: any DeviceMedium, in extent: Extent,
    decoding body: (inout ByteReader) throws(DecodeError) -> Value
  ) -> Result<FoundRecord, MirroredRecord.Problem> {
    do throws(MirroredRecord.Problem) {
      let (record, stale) = try MirroredRecord.read(kind, from: medium, in: extent)
      guard let value = try? decode(record.payload, body) else { throw .corrupt }
      return .success(FoundRecord(value: value, record: record, extent: extent, staleOffsets: stale))
    } catch { return .failure(error) }
  }

  /// Overwrites a torn, damaged or older copy.
  func repair(on medium: any DeviceMedium) throws(SystemError) {
    try record.write(to: medium, in: extent, offsets: staleOffsets)
  }
}

/// Rounds a size up to the alignment of direct I/O.
func wholeBlocks(_ count: Int) -> Int { (count + 4095) / 4096 * 4096 }
