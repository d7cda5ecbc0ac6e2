import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

// The wire format of a node's status (Docs/Internals/Formats.md, "Status").

extension NodeStatus {
  func encode(into writer: inout ByteWriter) {
    writer.writeVarint(UInt64(node.rawValue))
    writer.writeSized(version)
    writer.writeSized(state)
    writer.write(limits)
    writer.writeVarint(UInt64(replicas.count))
    for replica in replicas { replica.encode(into: &writer) }
    for bytes in [disk.data, disk.garbage, disk.free, disk.log, disk.limit] { writer.writeVarint(bytes) }
    scrub.encode(into: &writer)
    for bytes in [memory.resident, memory.budget] { writer.writeVarint(bytes) }
    writer.writeVarint(incarnation.rawValue)
    writer.write(replicated != nil)
    replicated?.encode(into: &writer)
  }
  init(from reader: inout ByteReader) throws(DecodeError) {
    let node = NodeID(UInt32(truncatingIfNeeded: try reader.readVarint()))
    let version = try reader.readText(limit: PeerLimits.textBytesMax)
    let state = try reader.readText(limit: PeerLimits.textBytesMax)
    let limits = try reader.readTexts()
    self.init(node: node, version: version, state: state, limits: limits, replicas: [])
    let count = try reader.readVarint()
    guard count <= 1 << 16 else { throw .invalid("too many replicas in node status") }
    for _ in 0..<count { replicas.append(try ReplicaStatus(from: &reader)) }
    disk.data = try reader.readVarint()
    disk.garbage = try reader.readVarint()
    disk.free = try reader.readVarint()
    disk.log = try reader.readVarint()
    disk.limit = try reader.readVarint()
    scrub = try ScrubStatus(from: &reader)
    memory.resident = try reader.readVarint()
    memory.budget = try reader.readVarint()
    incarnation = Incarnation(try reader.readVarint())
    if try reader.readFlag() { replicated = try TimeMark(from: &reader) }
  }
}

extension ScrubStatus {
  func encode(into writer: inout ByteWriter) {
    writer.write(state.rawValue)
    for number in [percent, passes, damage, rewritten] { writer.writeVarint(number) }
    writer.write(timeSinceLastPass != nil)
    if let timeSinceLastPass { writer.writeVarint(timeSinceLastPass.rawValue) }
  }
  init(from reader: inout ByteReader) throws(DecodeError) {
    self.init()
    guard let state = State(rawValue: try reader.read()) else { throw .invalid("unknown scrub state") }
    self.state = state
    percent = try reader.readVarint()
    passes = try reader.readVarint()
    damage = try reader.readVarint()
    rewritten = try reader.readVarint()
    timeSinceLastPass = try reader.readFlag() ? Nanoseconds(try reader.readVarint()) : nil
  }
}

extension ReplicaStatus {
  func encode(into writer: inout ByteWriter) {
    writer.writeVarint(shard.rawValue)
    writer.writeSized(role)
    writer.writeVarint(term.rawValue)
    writer.writeVarint(UInt64(leader?.rawValue ?? 0))
    for index in [commitIndex, appliedIndex, lastIndex, heldByAll] { writer.writeVarint(index.rawValue) }
    writer.write(stateHash != nil)
    if let stateHash { writer.write(stateHash) }
    for number in [rows, logBytes, logBytesMax, latestVersion.rawValue] { writer.writeVarint(number) }
  }
  init(from reader: inout ByteReader) throws(DecodeError) {
    shard = ShardID(try reader.readVarint())
    role = try reader.readText(limit: PeerLimits.textBytesMax)
    term = Term(try reader.readVarint())
    let node = UInt32(truncatingIfNeeded: try reader.readVarint())
    leader = node == 0 ? nil : NodeID(node)
    commitIndex = try reader.readIndex()
    appliedIndex = try reader.readIndex()
    lastIndex = try reader.readIndex()
    heldByAll = try reader.readIndex()
    stateHash = try reader.readFlag() ? try reader.read() : nil
    rows = try reader.readVarint()
    logBytes = try reader.readVarint()
    logBytesMax = try reader.readVarint()
    latestVersion = Timestamp(try reader.readVarint())
  }
}
