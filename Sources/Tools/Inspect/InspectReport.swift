import FSAdmin
import FSEncoding
import FSJournal
import FSNode
import FSPrimitives
import FSRaft
import FSSealing
import FSStore
import FSTables
import FSVolume

/// The result of `inspect`.
package struct InspectReport: Codable {
  struct Superblock: Codable {
    var slot: Int
    /// Nil if the superblock is unreadable; `problem` then has the reason.
    var epoch: UInt64?
    var pages: UInt32?
    var problem: String?
  }

  struct Shard: Codable {
    var shard: UInt64
    var rows: UInt64
    var bytes: UInt64
    var height: UInt32
    var appliedIndex: UInt64?
    var appliedTerm: UInt64?
    var term: UInt64?
    var vote: String?
    var voters: [String]?
    var stateHash: String?
    /// The bytes of rows that have been counted for a split or a detach, if one is being prepared.
    var talliedBytes: UInt64?
  }

  struct Segment: Codable {
    var file: String
    var bytes: UInt64
    var blocks: Int
    /// The range of the blocks' sequence numbers, followed by their highest boot number.
    var firstSequence: UInt64?
    var lastSequence: UInt64?
    var lastBoot: UInt64?
    /// The offsets of incomplete blocks: a write torn by a crash, leftovers from the segment's previous use, or
    /// corruption.
    var broken: [UInt64] = []
    /// Only with `--blocks`.
    var list: [Block]?
  }

  struct Block: Codable {
    var offset: UInt64
    var kind: String
    var length: UInt32
    var boot: UInt64
    var use: UInt64
    var sequence: UInt64
    var watermark: UInt64
    var records: [String]
  }

  /// The state that recovery would find if the node started now.
  struct Log: Codable {
    /// Where the last crash tore a write. No acknowledged write was lost there.
    var tornTail: String?
    var lastIndexes: [String]
  }

  struct Identity: Codable {
    var cluster: String
    var node: String
    var incarnation: String
    var directory: String
    /// The boot number of the last start; 0 before the first.
    var boot: UInt64
  }

  package var data: String
  var lane = 0
  var lanes = 1
  var identity: Identity?
  /// The cluster version that a binary must support in order to use the directory.
  var requiredVersion: UInt16 = 1
  var superblocks: [Superblock] = []
  var shards: [Shard] = []
  var pagesReached = 0
  var segments: [Segment] = []
  var log: Log?
  /// The file, offset and reason of each corruption.
  package var damage: [String] = []
}

extension StoppedData {
  package func inspect(listingBlocks: Bool) throws(CommandError) -> InspectReport {
    var report = InspectReport(data: path)
    (report.lane, report.lanes) = (lane.index, laneCount)
    report.requiredVersion = versions.promised.rawValue
    var boots: Boots?
    do throws(DecodeError) { boots = try self.boots() } catch { report.damage.append("boots: \(error.message)") }
    let newest = readSuperblocks(&report, boots)
    if let newest { readPages(newest, &report) }
    for (name, file) in segments { readSegment(name, file, listingBlocks, &report) }
    if let newest { checkLog(newest.identity, boots, &report) }
    if let lostKey {
      report.damage.append("keys: data key \(keyName(lostKey)) is in use but missing")
    }
    return report
  }

  /// Reads the log as recovery would, which distinguishes a torn tail from corruption.
  private func checkLog(_ identity: StoreIdentity, _ boots: Boots?, _ report: inout InspectReport) {
    let journal = JournalIdentity(
      directory: identity.directory, lane: identity.lane, boot: (boots?.last?.number ?? 0) + 1)
    let checkpoints = report.shards.filter { !ShardID($0.shard).isIncoming }.map { shard in
      ShardCheckpoint(
        shard: ShardID(shard.shard), appliedIndex: LogIndex(shard.appliedIndex ?? 0),
        hardState: HardState(term: Term(shard.term ?? 0), vote: nil))
    }
    do throws(JournalError) {
      let recovered = try recoverJournal(
        self, identity: journal, checkpoints: checkpoints, opened: boots?.opened)
      report.log = InspectReport.Log(
        tornTail: recovered.tornTail.map { "\(LaneFile.segmentName($0.file)), offset \($0.offset)" },
        lastIndexes: recovered.shards.map { "shard \($0.shard.rawValue): through index \($0.lastIndex.rawValue)" })
    } catch { report.damage.append("\(self.name(of: "log")): \(Self.text(error))") }
  }

  private static func text(_ error: JournalError) -> String {
    let (file, offset) = error.place
    return LaneFile.segmentName(file) + (offset.map { ", offset \($0)" } ?? "") + ": " + error.text
  }

  /// Returns the newest readable superblock.
  private func readSuperblocks(_ report: inout InspectReport, _ boots: Boots?) -> Superblock? {
    var newest: Superblock?
    for slot in 0..<2 {
      var entry = InspectReport.Superblock(slot: slot)
      do throws(SuperblockProblem) {
        let superblock = try superblock(slot)
        entry.epoch = superblock.epoch.rawValue
        entry.pages = superblock.pageCount
        if superblock.epoch > newest?.epoch ?? Epoch(0) || newest == nil { newest = superblock }
      } catch {
        entry.problem = error.message
        report.damage.append(
          "\(name(of: "pages")), offset \(PageID(UInt32(slot)).fileOffset): superblock: \(error.message)")
      }
      report.superblocks.append(entry)
    }
    if let identity = newest?.identity { report.identity = InspectReport.Identity(identity, boots) }
    return newest
  }

  private func readPages(_ superblock: Superblock, _ report: inout InspectReport) {
    var source = StoppedPages(data: self)
    let found = verifyStore(&source, superblock)
    report.pagesReached = found.pages
    report.damage += found.findings.map { "\(name(of: "pages")): \($0)" }
    for shard in found.shards {
      var entry = InspectReport.Shard(
        shard: shard.shard.rawValue, rows: shard.rows, bytes: shard.bytes, height: shard.height)
      do throws(DecodeError) {
        let isBegun = shard.shard.isIncoming && shard.metadata.isEmpty
        if !isBegun { entry.fill(try ReplicaRecord(decoding: shard.metadata)) }
      } catch {
        report.damage.append("\(name(of: "pages")): replica record of shard \(shard.shard.rawValue): \(error.message)")
      }
      report.shards.append(entry)
    }
  }

  private func readSegment(
    _ name: String, _ file: JournalFile, _ listingBlocks: Bool, _ report: inout InspectReport
  ) {
    var segment = InspectReport.Segment(file: name, bytes: file.bytes, blocks: 0, list: listingBlocks ? [] : nil)
    let place = "\(self.name(of: "log"))/\(name)"
    do throws(JournalError) {
      for part in try inspectSegment(self, file: file) {
        switch part {
        case .block(let block):
          segment.add(block)
          if block.isMalformed {
            report.damage.append("\(place), offset \(block.offset): malformed block")
          }
        case .badBlock(let offset, _), .unknownVersion(let offset, _): segment.broken.append(offset)
        }
      }
    } catch { report.damage.append("\(place): \(Self.text(error))") }
    report.segments.append(segment)
  }
}

extension InspectReport.Identity {
  init(_ identity: StoreIdentity, _ boots: Boots?) {
    cluster = Hex.encode(identity.cluster)
    node = identity.node.description
    incarnation = identity.incarnation.description
    directory = String(identity.directory, radix: 16)
    boot = boots?.last?.number ?? 0
  }
}

extension InspectReport.Shard {
  mutating func fill(_ record: ReplicaRecord) {
    appliedIndex = record.appliedIndex.rawValue
    appliedTerm = record.appliedTerm.rawValue
    term = record.hardState.term.rawValue
    vote = record.hardState.vote.map { "\($0.node)" }
    voters = record.configuration.voters.map { "\($0.node) (\($0.incarnation))" }
    stateHash = String(record.totals.stateHash, radix: 16)
    talliedBytes = record.tally?.countedBytes
  }
}

extension InspectReport.Segment {
  package mutating func add(_ block: InspectedBlock) {
    blocks += 1
    let header = block.header
    firstSequence = min(firstSequence ?? .max, header.sequence)
    lastSequence = max(lastSequence ?? 0, header.sequence)
    lastBoot = max(lastBoot ?? 0, header.boot)
    list?.append(
      InspectReport.Block(
        offset: block.offset, kind: "\(header.kind)", length: header.length, boot: header.boot, use: header.use,
        sequence: header.sequence, watermark: header.watermark, records: block.records.map(Self.text)))
  }

  private static func text(_ record: InspectedRecord) -> String {
    let part = record.isFirstFragment && record.isLastFragment ? "" : ", fragment of \(record.total)"
    return "\(record.kind) shard \(record.shard.rawValue) index \(record.index.rawValue) term \(record.term.rawValue)"
      + " (\(record.bytes) bytes\(part))"
  }
}

extension InspectReport {
  package var lines: [String] {
    var lines = ["data directory \(data)" + (lanes > 1 ? ", lane \(lane) of \(lanes); --lane shows another" : "")]
    if let identity {
      lines.append("cluster \(identity.cluster)  node \(identity.node)  incarnation \(identity.incarnation)")
      lines.append("directory \(identity.directory)  boots \(identity.boot)")
    }
    lines.append("requires cluster version \(requiredVersion)")
    let newest = superblocks.compactMap(\.epoch).max()
    for superblock in superblocks {
      let text = superblock.epoch.map {
        "epoch \($0), \(superblock.pages ?? 0) pages\($0 == newest ? ", the newest" : "")"
      }
      lines.append("superblock \(superblock.slot): \(text ?? superblock.problem ?? "")")
    }
    for shard in shards { lines += text(shard) }
    lines.append("\(pagesReached) pages reachable from the newest superblock")
    lines += logLines
    lines.append(damage.isEmpty ? "No damage found." : "Damage:")
    return lines + damage.map { "- " + $0 }
  }

  private func text(_ shard: Shard) -> [String] {
    let id = ShardID(shard.shard)
    let name =
      id.isIncoming ? "snapshot of shard \(shard.shard & ~(1 << 63)), not yet installed" : "shard \(shard.shard)"
    return [
      "\(name): \(shard.rows) entries, \(Pretty.bytes(shard.bytes)), tree of height \(shard.height)",
      "  applied index \(shard.appliedIndex ?? 0) of term \(shard.appliedTerm ?? 0), state hash \(shard.stateHash ?? "-")",
      "  at the checkpoint: term \(shard.term ?? 0), vote \(shard.vote ?? "none"), "
        + "voters \((shard.voters ?? []).joined(separator: ", "))",
    ] + (shard.talliedBytes.map { ["  preparing a split or a detach: \(Pretty.bytes($0)) counted"] } ?? [])
  }

  private var logLines: [String] {
    guard !segments.isEmpty else { return ["log: no segments"] }
    var lines = ["log: \(segments.count) segments, \(Pretty.bytes(segments.reduce(0) { $0 + $1.bytes }))"]
    for segment in segments {
      let range = segment.firstSequence.map { "sequences \($0) to \(segment.lastSequence ?? $0)" } ?? "empty"
      lines.append("  \(segment.file)  \(Pretty.bytes(segment.bytes))  \(segment.blocks) blocks  \(range)")
      for offset in segment.broken { lines.append("    offset \(offset)  incomplete block") }
      for block in segment.list ?? [] {
        lines.append(
          "    offset \(block.offset)  \(block.kind)  \(block.length) bytes  sequence \(block.sequence)  boot \(block.boot)"
            + "  use \(block.use)  durable through \(block.watermark)")
        lines += block.records.map { "      " + $0 }
      }
    }
    if let log {
      lines += log.lastIndexes.map { "  " + $0 }
      if let tail = log.tornTail { lines.append("  torn write from the last crash at \(tail)") }
    }
    return lines
  }
}
