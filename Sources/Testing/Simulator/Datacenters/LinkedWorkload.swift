import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSTables

/// The clients of two linked clusters. They read and write at either site, whatever its role.
///
/// Each writer increments a counter with a conditional write. Half of them also change rows of a second table in the same
/// batch, so that those rows are a function of the counter. It checks that:
/// - no counter value is acknowledged twice, and each has one etag at both sites, unless a promotion intervened;
/// - a snapshot of the standby has whole batches, and equals the primary at the timestamp that the standby reports;
/// - that timestamp never goes back.
final class LinkedWorkload {
  private unowned let first: Site
  /// Incremented when a promotion begins and when its failback has ended. While it is odd, the sites may differ.
  private var era = 0
  /// By writer: the last acknowledged value of its counter, and the etags of the values. Never iterated.
  private var acknowledged: [Int: UInt64] = [:]
  private var etags: [[UInt64]: Timestamp] = [:]
  /// The result of the last audit.
  private(set) var audited: (site: String, session: UInt64, primary: Timestamp, hasSameTables: Bool)?
  var isWriting = true

  static let tables = [Workload.table, "pieces", "quiet"] + (0..<4).map { "t\($0)" }
  private static let writers = 4
  private static let itemsPerWriter: UInt64 = 5

  init(_ first: Site) { self.first = first }

  private var world: Simulation { first.world }
  /// SQL sessions provide most of the load if there are any.
  private var slowdown: UInt64 { world.options.sql ? 8 : 1 }

  func start() {
    first.insist(creation(of: Self.tables[1], group: world.mainGroup)) { [self] _ in
      for writer in 0..<Self.writers { write(as: writer) }
      changeTables()
    }
    first.insist(creation(of: Self.tables[2], group: nil)) { [self] _ in
      for site in [first, first.other] { site.beforeLinkRequest = { [weak self] in self?.raceWithRound(at: $0) } }
    }
    audit()
  }

  /// Marks the beginning or the end of the time in which acknowledged writes may be lost.
  func advanceEra() { (era, acknowledged, etags) = (era + 1, [:], [:]) }
  var mayDiverge: Bool { era % 2 == 1 }

  private func creation(of table: String, group: String?) -> ClientOperation {
    let replicas = group != nil && !world.traits.hasPlacement ? 5 : 3
    return .createTable(body: Array(Workload.description(of: table, replicas: replicas, group: group).utf8))
  }

  /// Returns a site that is probably a primary. The second one must stay empty until it is linked.
  private func anySite() -> Site {
    guard first.other.record.peer != nil else { return first }
    let site = first.pick([first, first.other])
    return site.record.phase == .primary || first.random.chance(1, outOf: 8) ? site : site.other
  }

  private func later(within milliseconds: UInt64, _ action: @escaping () -> Void) {
    first.after(.milliseconds(first.random.below(slowdown * milliseconds))) { if self.isWriting { action() } }
  }

  // MARK: - Writing

  private func write(as writer: Int) {
    let (reader, began, path) = (anySite(), era, RowPath(table: Workload.table, key: Array("w\(writer)".utf8)))
    let isChecked = { [self] in era == began && !mayDiverge }
    let again = { [self] in later(within: 150) { self.write(as: writer) } }
    reader.call(.get(path, columns: nil), at: reader.anyNode()) { [self] read in
      guard let read, read.problem == nil || read.problem?.code == .rowNotFound else { return again() }
      let next = (read.problem == nil ? Workload.value(in: read.body[...]) ?? 0 : 0) + 1
      if let etag = read.etag, isChecked(), etags.updateValue(etag, forKey: [UInt64(writer), next]) ?? etag != etag {
        world.fail("a row has the same etag at both sites", "writer \(writer), value \(next - 1)")
      }
      let operation: ClientOperation =
        writer % 2 == 0
        ? batch(of: writer, value: next, after: read.etag)
        : .put(path, body: Workload.row(next, padding: 100), read.etag.map { .ifMatch($0) } ?? .ifNoneMatch)
      let site = anySite()
      site.call(operation, at: site.anyNode()) { [self] reply in
        defer { again() }
        guard let reply, reply.problem == nil, isChecked() else { return }
        world.counters.acknowledgedWrites += 1
        if writer % 2 == 0, next > 3 { world.counters.count(.linkedBatch) }
        if let last = acknowledged.updateValue(next, forKey: writer), last >= next {
          world.fail("only a promotion loses writes", "writer \(writer) wrote \(next) after \(last)")
        }
      }
    }
  }

  private static func item(of writer: Int, value: UInt64) -> String { "key-\(value % itemsPerWriter)-\(writer)" }

  /// After the batch, the writer has items for this value and the two before it.
  private func batch(of writer: Int, value: UInt64, after etag: Timestamp?) -> ClientOperation {
    let condition = etag.map { #""if_match":"\#($0)""# } ?? #""if_none_match":true"#
    let operations = [
      #"{"op":"put","table":"\#(Workload.table)","key":"w\#(writer)","row":{"v":\#(value)},\#(condition)}"#,
      #"{"op":"put","table":"pieces","key":"\#(Self.item(of: writer, value: value))","row":{"v":\#(value)}}"#,
      #"{"op":"delete","table":"pieces","key":"\#(Self.item(of: writer, value: value + 2))"}"#,
    ].prefix(value > 3 ? 3 : 2)
    return .batch(body: Array(#"{"operations":[\#(operations.joined(separator: ","))]}"#.utf8))
  }

  /// Sometimes writes to a shard that is otherwise unchanged, so that the write is pending when a round surveys the shards.
  private func raceWithRound(at site: Site) {
    guard isWriting, site.record.phase == .primary, first.random.chance(1, outOf: 4 * slowdown) else { return }
    // A commit on fast disks would usually overtake the survey.
    let delay = Nanoseconds.milliseconds(10)
    for machine in site.world.machines where machine.diskDelay.until <= world.now {
      machine.diskDelay = (each: delay, until: world.now + delay)
    }
    let path = RowPath(table: Self.tables[2], key: Array(Workload.keyName(Int(first.random.below(20))).utf8))
    site.call(.put(path, body: Workload.row(first.random.below(1000), padding: 0), .none), at: site.anyNode()) { _ in }
  }

  /// Creates, drops and writes the other tables, and writes keys at which the operator splits shards.
  private func changeTables() {
    let (site, name, key) = (anySite(), first.pick(Array(Self.tables[3...])), Int(first.random.below(10)))
    let row = Workload.row(first.random.below(1000), padding: Int(first.random.below(500)))
    let operation: ClientOperation =
      switch first.random.below(20) {
      case 0: .dropTable(name)
      case 1, 2: creation(of: name, group: key % 2 == 0 ? world.mainGroup : nil)
      case 3..<10: .put(RowPath(table: name, key: Array(Workload.keyName(key).utf8)), body: row, .none)
      case 10..<14: .delete(Workload.path(key), .none)
      default: .put(Workload.path(key), body: row, .none)
      }
    site.call(operation, at: site.anyNode()) { [self] _ in later(within: 400, changeTables) }
  }

  // MARK: - Reading the standby

  private func audit() {
    let standby = first.record.phase.isStandby ? first : first.other
    let again = { [self] in first.after(.milliseconds(first.random.below(isWriting ? slowdown * 400 : 400)), audit) }
    standby.takeSnapshot { [self] snapshot in
      guard let (local, primary, session) = snapshot else { return again() }
      if let audited, audited.site == standby.world.clusterID, audited.session == session, audited.primary > primary {
        world.fail("a standby never goes back", "\(primary) after \(audited.primary)")
      }
      compare(standby, at: local, with: primary) { [self] hasSameTables in
        if let hasSameTables {
          audited = (standby.world.clusterID, session, primary, hasSameTables)
          world.counters.count(.standbyRead)
        }
        again()
      }
    }
  }

  /// Compares the tables of both sites at timestamps that should have the same state. `done` gets nil if a read has
  /// failed, and otherwise whether both sites have the same tables.
  ///
  /// A name may have been given to a new table since, so a difference in a table that comes and goes counts only if both
  /// sites still have the table that they had when it was read.
  func compare(_ site: Site, at local: Timestamp, with remote: Timestamp, then done: @escaping (Bool?) -> Void) {
    let before = (lineages(site, at: local), lineages(site.other, at: remote))
    site.read(Self.tables, at: local) { [self] here in
      guard let here else { return done(nil) }
      checkBatches(here)
      site.other.read(Self.tables, at: remote) { [self] there in
        guard let there else { return done(nil) }
        let after = (lineages(site, at: local), lineages(site.other, at: remote))
        for (index, name) in Self.tables.enumerated() {
          guard let lineage = before.0[index], [before.1, after.0, after.1].allSatisfy({ $0[index] == lineage }),
            let rows = here[name], let expected = there[name], rows != expected
          else { continue }
          let keys = [rows, expected].map { $0.map { String(decoding: $0.prefix(32), as: UTF8.self) } }
          world.fail("the sites have the same rows", "\(name) at \(local): \(keys[0]); at \(remote): \(keys[1])")
        }
        done(before.0 == before.1 && here == there)
      }
    }
  }

  /// Returns the lineage of each table that existed at the timestamp and that all running members still have.
  private func lineages(_ site: Site, at timestamp: Timestamp) -> [Timestamp?] {
    let catalogs = site.world.members.compactMap(\.node).filter(\.isReady).map(\.catalog)
    return Self.tables.map { name in
      let found = catalogs.map { catalog in catalog.table(named: name).flatMap { catalog.placement($0.id) } }
      guard let placement = found.first ?? nil, placement.createdAt <= timestamp else { return nil }
      return found.allSatisfy { $0?.lineage == placement.lineage } ? placement.lineage : nil
    }
  }

  private func checkBatches(_ tables: Site.Tables) {
    guard let counters = tables[Workload.table], let items = tables["pieces"] else { return }
    func values(_ rows: [[UInt8]], withKeyEnd end: String) -> [UInt64] {
      rows.filter { Workload.firstRange(of: Array("\(end)\"".utf8), in: $0[...]) != nil }
        .compactMap { Workload.value(in: $0[...]) }.sorted()
    }
    for writer in stride(from: 0, to: Self.writers, by: 2) {
      let (counter, found) = (
        values(counters, withKeyEnd: "w\(writer)").first ?? 0, values(items, withKeyEnd: "-\(writer)")
      )
      guard found != Array((0...counter).dropFirst().suffix(3)) else { continue }
      world.fail("a standby has whole transactions", "writer \(writer) is at \(counter) and has the items \(found)")
    }
  }
}
