import FSAdmin
import FSEncoding
import FSJournal
import FSNode
import FSRaft
import FSSealing
import FSStore
import FSTables
import FSVolume

/// The result of `verify`.
package struct Verification: Codable {
  /// A corruption or inconsistency.
  package struct Finding: Codable, Equatable {
    /// The path, relative to the data directory.
    package var file: String
    /// The byte offset, or nil if the finding concerns the whole file.
    var offset: UInt64?
    package var text: String

    var line: String { offset.map { "\(file), offset \($0): \(text)" } ?? "\(file): \(text)" }
  }

  package var data: String
  var identity: InspectReport.Identity?
  /// The epochs of the checkpoints that were read in full, one per superblock, newest first.
  var epochs: [UInt64] = []
  var pages = 0
  /// The number of entries in all shards: rows, MVCC history, idempotency records and the entries of transactions.
  var entries = 0
  var segments = 0
  var blocks: UInt64 = 0
  /// Where the last crash tore a write. This is not corruption.
  var tornTail: String?
  package var findings: [Finding] = []
  /// Informational messages that do not indicate a problem.
  var notes: [String] = []

  package var isSound: Bool { findings.isEmpty }

  package var lines: [String] {
    var lines = ["data directory \(data)"]
    if let identity {
      lines.append("cluster \(identity.cluster)  node \(identity.node)  incarnation \(identity.incarnation)")
    }
    lines.append("checkpoints \(epochs.map(String.init).joined(separator: ", ")): \(Pretty.count(pages, "page")), ")
    lines[lines.count - 1] += "\(entries) entries"
    lines.append("log: \(Pretty.count(segments, "segment")), \(Pretty.count(Int(blocks), "block"))")
    if let tornTail { lines.append("torn write from the last crash at \(tornTail); no acknowledged data was lost") }
    return lines + notes + (isSound ? ["No problems found."] : ["Problems:"] + findings.map { "- " + $0.line })
  }

  /// Adds the result of a further lane. `epochs` remains that of lane 0.
  package mutating func add(lane: Verification) {
    (pages, entries) = (pages + lane.pages, entries + lane.entries)
    (segments, blocks) = (segments + lane.segments, blocks + lane.blocks)
    tornTail = tornTail ?? lane.tornTail
    findings += lane.findings
    notes += lane.notes.filter { !notes.contains($0) }
  }

  fileprivate mutating func find(_ file: String, _ offset: UInt64?, _ text: String) {
    findings.append(Finding(file: file, offset: offset, text: text))
  }
}

extension StoppedData {
  private var pagesFile: String { name(of: "pages") }

  package func verify() throws(CommandError) -> Verification {
    var result = Verification(data: path)
    result.segments = segments.count
    let superblocks = try goodSuperblocks(&result)
    let boots = verifyBoots(superblocks.first?.identity, &result)
    if let identity = superblocks.first?.identity {
      result.identity = InspectReport.Identity(identity, boots)
    }
    for superblock in superblocks {
      let checkpoints = verifyPages(superblock, &result)
      verifyLog(superblock.identity, checkpoints, boots, &result)
    }
    if let lostKey {
      result.find(name(of: "keys"), nil, "data key \(keyName(lostKey)) is in use but missing")
    }
    return result
  }

  // MARK: Superblocks, boots

  /// Returns the valid superblocks, newest first. Throws if the file is not a page file or has another format version.
  private func goodSuperblocks(_ result: inout Verification) throws(CommandError) -> [Superblock] {
    var good: [Superblock] = []
    var foreign = 0
    for slot in 0..<2 {
      do throws(SuperblockProblem) { good.append(try superblock(slot)) } catch {
        if case .version(let version) = error {
          throw .usage(
            "\(path)/\(pagesFile) has format version \(version)", next: "Use the FileStore version that wrote it.")
        }
        if error == .magic { foreign += 1 }
        result.find(pagesFile, PageID(UInt32(slot)).fileOffset, "superblock: \(error.message)")
      }
    }
    if foreign == 2 { throw .usage("\(path)/\(pagesFile) is not a FileStore page file") }
    good.sort { $0.epoch > $1.epoch }
    if good.count == 2, good[0].identity != good[1].identity {
      result.find(
        pagesFile, good[1].slot.fileOffset, "superblock: directory identity differs from the other superblock")
      good.removeLast()
    }
    return good
  }

  private func verifyBoots(_ identity: StoreIdentity?, _ result: inout Verification) -> Boots? {
    do throws(DecodeError) {
      guard let boots = try boots() else { return nil }
      if let identity, boots.directory != identity.directory {
        result.find(name(of: "boots"), nil, "file belongs to another data directory")
      }
      return boots
    } catch {
      result.find(name(of: "boots"), nil, error.message)
      return nil
    }
  }

  // MARK: Pages

  /// Verifies all pages reachable from a superblock. Returns the log position of each shard at that checkpoint.
  private func verifyPages(_ superblock: Superblock, _ result: inout Verification) -> [ShardCheckpoint] {
    let needed = UInt64(superblock.pageCount) * UInt64(Store.pageBytes)
    if pagesBytes < needed {
      result.find(
        pagesFile, pagesBytes, "file is truncated; epoch \(superblock.epoch.rawValue) needs \(needed) bytes")
    }
    var source = StoppedPages(data: self)
    let audit = CheckpointAudit(&source, superblock)
    result.epochs.append(superblock.epoch.rawValue)
    result.pages += audit.pages.pages
    result.entries += audit.entries
    for finding in audit.pages.findings { result.find(pagesFile, finding.page.fileOffset, finding.description) }
    for text in audit.problems { result.find(pagesFile, nil, text) }
    let identity = superblock.identity
    let me = Member(node: identity.node.with(identity.lane), incarnation: identity.incarnation)
    for (shard, record) in audit.records where !record.isPlaceholder && !shard.isIncoming {
      guard let note = standing(of: me, in: record.configuration) else { continue }
      result.notes.append("epoch \(superblock.epoch.rawValue), shard \(shard.rawValue): \(note)")
    }
    return audit.logStarts
  }

  /// Explains why this directory is not a member of the shard. Returns nil if it is one.
  private func standing(of me: Member, in configuration: Configuration) -> String? {
    if configuration.contains(me) { return nil }
    if !configuration.isKnown { return "the node is joining and does not know the membership yet" }
    let members = configuration.members
    if members.contains(where: { $0.node == me.node }) {
      return "another incarnation of \(me.node) has replaced this one"
    }
    return "the node was removed; the members are \(members.map(\.node.description).joined(separator: ", "))"
  }

  // MARK: Log

  /// Reads the log as recovery from these checkpoints would.
  private func verifyLog(
    _ identity: StoreIdentity, _ checkpoints: [ShardCheckpoint], _ boots: Boots?, _ result: inout Verification
  ) {
    // If the `boots` file is corrupt, the boot number is unknown. That was already reported.
    let isListLost = boots == nil && result.findings.contains { $0.file == name(of: "boots") }
    let boot = isListLost ? .max : (boots?.last?.number ?? 0) + 1
    let journal = JournalIdentity(directory: identity.directory, lane: identity.lane, boot: boot)
    do throws(JournalError) {
      let recovered = try recoverJournal(
        self, identity: journal, checkpoints: checkpoints, opened: boots?.opened, entriesBytesMax: 0)
      result.blocks = max(result.blocks, recovered.blockCount)
      result.tornTail = recovered.tornTail.map {
        "\(name(of: "log"))/\(LaneFile.segmentName($0.file)), offset \($0.offset)"
      }
    } catch {
      let (file, offset) = error.place
      let finding = Verification.Finding(
        file: "\(name(of: "log"))/\(LaneFile.segmentName(file))", offset: offset, text: error.text)
      if !result.findings.contains(finding) { result.findings.append(finding) }
    }
  }
}

extension VerifyFinding {
  fileprivate var page: PageID {
    switch self {
    case .damage(let damage): damage.page
    case .unreadable(let page), .wrong(let page, _): page
    }
  }
}

extension JournalError {
  /// The file and offset of the error. The offset is nil if the error concerns the whole file.
  var place: (file: UInt32, offset: UInt64?) {
    switch self {
    case .damage(let damage):
      switch damage.kind {
      case .missingFile, .missingStart: (damage.file, nil)
      default: (damage.file, damage.offset)
      }
    case .foreign(let file, _, _), .unknownVersion(let file, _), .bootNotRaised(let file, _): (file, nil)
    case .unreadable(let file, let offset, _): (file, offset)
    }
  }

  /// Why recovery would reject the log.
  package var text: String {
    switch self {
    case .damage(let damage):
      switch damage.kind {
      case .lostBlock: "block \(damage.sequence) was durable but is missing"
      case .malformed: "malformed record"
      case .lostEntries: "entries are missing"
      case .shortFile: "file is truncated"
      case .missingFile: "file is missing, and the log may continue in it"
      case .missingStart: "the start block of the last boot is missing"
      }
    case .foreign: "file belongs to another data directory"
    case .unknownVersion(_, let version): "unsupported format version \(version)"
    case .bootNotRaised(_, let found): "written by boot \(found), which is not recorded in `boots`"
    case .unreadable: "file is unreadable"
    }
  }
}
