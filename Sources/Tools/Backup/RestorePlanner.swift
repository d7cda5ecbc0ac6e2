import FSSchema

/// The point to restore, as the operator names it.
package enum RestoreTarget: Equatable, CustomStringConvertible {
  case latest
  case timestamp(UInt64)
  /// Microseconds since 1970.
  case time(Int64)

  package var description: String {
    switch self {
    case .latest: "the latest point"
    case .timestamp(let timestamp): "timestamp \(timestamp)"
    case .time(let time): BackupPoint.text(time)
    }
  }
}

/// The tables and files that make up the state at one timestamp.
struct RestorePlan: Equatable {
  struct Table: Equatable {
    var name: Name
    var description: String
    /// Only later changes apply. Earlier ones are in the full backup, or belong to a dropped table of the same name.
    var after: UInt64
  }

  var full: BackupID
  /// The timestamp of the full backup.
  var snapshot: UInt64
  var timestamp: UInt64
  var tables: [Table]
  /// The files of rows, followed by the files of changes in the order in which they must be applied.
  var files: [Manifest.DataFile]
  /// The highest cluster version of the backups that are needed.
  var clusterVersion: UInt16 = 1
  /// The cluster settings at the end of the last of those backups.
  var settings: [String: String] = [:]
  /// Set if the latest point is planned without a manifest that is newer than the full backup.
  var bypassed: BackupError?

  /// Returns the plan for some of the tables.
  func restricted(to isIncluded: (Name) -> Bool) -> RestorePlan {
    var plan = self
    plan.tables = tables.filter { isIncluded($0.name) }
    let after = plan.tables.map(\.after).min() ?? .max
    plan.files = files.filter { file in file.table.map { isIncluded(Name($0)) } ?? (after < file.last) }
    return plan
  }
}

/// Decides from manifests what can be restored, and how. It does no I/O.
package struct RestorePlanner {
  /// A period in which every timestamp can be restored.
  package struct Window: Equatable, CustomStringConvertible {
    package var from: BackupPoint
    package var to: BackupPoint

    package var description: String { "\(from) to \(to)" }
  }

  /// A full backup, and the incremental backups that continue it without a gap.
  private struct Chain {
    var full: Manifest
    var increments: [Manifest] = []

    var end: BackupPoint { (increments.last ?? full).through }
  }

  /// Oldest first.
  package let manifests: [Manifest]
  /// This machine's time, in microseconds since 1970.
  private let now: Int64

  package init(manifests: [Manifest], now: Int64 = BackupPoint.currentTime) {
    self.manifests = manifests
    self.now = now
  }

  /// Newest first.
  private var chains: some Sequence<Chain> {
    manifests.indices.reversed().lazy.filter { [manifests] in manifests[$0].isFull }.map { [manifests] start in
      var chain = Chain(full: manifests[start])
      for next in manifests[start...] {
        guard let after = next.after, after <= chain.end.timestamp, chain.end.timestamp < next.through.timestamp else {
          continue
        }
        chain.increments.append(next)
      }
      return chain
    }
  }

  /// Oldest first.
  package var windows: [Window] {
    var windows: [Window] = []
    for chain in Array(chains).reversed() {
      if let last = windows.last, chain.full.through.timestamp <= last.to.timestamp {
        if chain.end.timestamp > last.to.timestamp { windows[windows.count - 1].to = chain.end }
      } else {
        windows.append(Window(from: chain.full.through, to: chain.end))
      }
    }
    return windows
  }

  /// The times that cannot be restored although a window has them, because a clock was wrong. In microseconds since 1970.
  package var ambiguousPeriods: [Range<Int64>] { Timeline(manifests, now: now).ambiguousPeriods }

  /// The incremental backups whose preceding changes no backup has.
  package var gaps: [BackupID] {
    var covered: UInt64?
    return manifests.compactMap { manifest in
      defer { covered = max(covered ?? 0, manifest.through.timestamp) }
      return manifest.after.flatMap { $0 > covered ?? 0 ? manifest.id : nil }
    }
  }

  /// Plans the restore of all tables, or of one.
  ///
  /// A table that no longer exists at the latest point is restored as it was just before its last drop.
  /// - Parameter changePoints: Reads a backup's row changes, and returns the first point with each of their times.
  func plan(
    _ target: RestoreTarget, table: Name?, changePoints: (Manifest) throws -> [BackupPoint]
  ) throws -> RestorePlan {
    switch target {
    case .timestamp(let timestamp): return try plan(at: timestamp, table: table)
    case .time(let time): return try plan(at: timestamp(at: time, changePoints), table: table)
    case .latest:
      guard let newest = manifests.max(by: { $0.through.timestamp < $1.through.timestamp }) else {
        throw notCovered(target)
      }
      guard windows.last?.to.timestamp ?? 0 >= newest.through.timestamp else {
        throw BackupError.gap(before: "\(gaps.last ?? newest.id)")
      }
      do throws(BackupError) { return try plan(at: newest.through.timestamp, table: table) } catch {
        guard let drop = manifests.flatMap(\.schema).last(where: { Name($0.table) == table }), drop.description == nil
        else { throw error }
        return try plan(at: drop.at.timestamp - 1, table: table)
      }
    }
  }

  /// Returns the last timestamp up to which all changes have a time that is not after `time`. Throws if the time is ambiguous.
  func timestamp(at time: Int64, _ changePoints: (Manifest) throws -> [BackupPoint]) throws -> UInt64 {
    // An operator who names a future time goes by the cluster's clock, and not by this machine's.
    var timeline = Timeline(manifests, now: time > now + Timeline.leadMicrosecondsMax ? nil : now)
    let covering = chains.first { chain in
      let points = [chain.full.through] + chain.increments.flatMap(\.recordedPoints)
      return chain.full.through.time <= time && points.contains { $0.time >= time && timeline.isPlausible($0) }
    }
    if let next = timeline.firstPoint(after: time), let spanning = covering?.increments.first(where: { $0.has(next) }) {
      timeline.add(try changePoints(spanning))
    }
    if let period = timeline.ambiguousPeriods.first(where: { $0.contains(time) }) {
      throw BackupError.ambiguousTime(
        time, period: period, timestamps: try timestamps(at: time, timeline, changePoints))
    }
    guard let covering else { throw notCovered(.time(time)) }
    let last = timeline.firstPoint(after: time).map { $0.timestamp - 1 } ?? .max
    return max(covering.full.through.timestamp, min(last, covering.end.timestamp))
  }

  /// Returns the earliest and the latest timestamp that an ambiguous time can stand for.
  private func timestamps(at time: Int64, _ sampled: Timeline, _ changePoints: (Manifest) throws -> [BackupPoint])
    throws -> ClosedRange<UInt64>
  {
    var timeline = sampled
    let rough = sampled.passages(of: time)
    let points = [rough.first, rough.last].compactMap { $0 }
    for manifest in manifests where points.contains(where: manifest.has) { timeline.add(try changePoints(manifest)) }
    let (first, last) = timeline.passages(of: time)
    let end = manifests.map(\.through.timestamp).max() ?? 0
    let earliest = first.map { $0.timestamp - 1 } ?? end
    let latest = last.map { $0.timestamp - 1 } ?? end
    return earliest...max(earliest, latest)
  }

  private func plan(at timestamp: UInt64, table only: Name?) throws(BackupError) -> RestorePlan {
    guard let chain = chains.first(where: { $0.full.through.timestamp <= timestamp && timestamp <= $0.end.timestamp })
    else { throw notCovered(.timestamp(timestamp)) }
    let snapshot = chain.full.through.timestamp
    let later = chain.increments.flatMap(\.schema).filter { snapshot < $0.at.timestamp && $0.at.timestamp <= timestamp }
    var tables: [Name: RestorePlan.Table] = [:]
    for change in chain.full.schema + later where only ?? Name(change.table) == Name(change.table) {
      tables[Name(change.table)] = change.description.map {
        .init(name: Name(change.table), description: $0, after: change.at.timestamp)
      }
    }
    if let only, tables.isEmpty { throw .notFound("table " + only.text) }
    let rows = chain.full.files.filter { $0.table.flatMap { tables[Name($0)] }?.after == snapshot }
    let after = tables.values.map(\.after).min() ?? timestamp
    let changes = chain.increments.flatMap(\.files).filter { max(after + 1, $0.first) <= min(timestamp, $0.last) }
    let needed = [chain.full] + chain.increments.filter { max($0.after ?? 0, snapshot) < timestamp }
    return RestorePlan(
      full: chain.full.id, snapshot: snapshot, timestamp: timestamp, tables: tables.values.sorted { $0.name < $1.name },
      files: rows + changes, clusterVersion: needed.compactMap(\.clusterVersion).max() ?? 1,
      settings: needed.last?.settings ?? [:])
  }

  private func notCovered(_ target: RestoreTarget) -> BackupError {
    .notCovered(target: target.description, windows: windows.map(\.description))
  }
}

extension Manifest {
  /// Whether this is an incremental backup with the changes at that point.
  fileprivate func has(_ point: BackupPoint) -> Bool {
    after.map { $0 < point.timestamp && point.timestamp <= through.timestamp } ?? false
  }
}

extension BackupArchive {
  /// Plans a restore, and by default checks that its files exist.
  ///
  /// Manifests are read from the newest back to the full backup that is needed, so older damage does not matter.
  func plan(_ target: RestoreTarget, table: Name?, checksFiles: Bool = true) throws -> RestorePlan {
    if case .time(let time) = target {
      return try plan(.timestamp(timestamp(at: time)), table: table, checksFiles: checksFiles)
    }
    let entries = try entries()
    var (newestFirst, damage) = ([Manifest](), BackupError?.none)
    func attempt() throws -> RestorePlan {
      try RestorePlanner(manifests: newestFirst.reversed()).plan(target, table: table, changePoints: changePoints)
    }
    for entry in entries.reversed() where entry.needsManifest {
      do throws(BackupError) {
        let manifest = try manifest(entry.id)
        if manifest.isFull, avoidsFullBackup(entry.id) { continue }
        newestFirst.append(manifest)
      } catch {
        // An earlier state must not pass for the latest one.
        let isPassed = newestFirst.first.map { $0.through.time >= $0.fullTime } ?? false
        guard target != .latest || isPassed, error.isDamage else { throw error }
        damage = damage ?? error
        continue
      }
      if newestFirst.last?.isFull == true, (try? attempt()) != nil { break }
    }
    guard !newestFirst.isEmpty else { throw damage ?? .noBackups(location: storage.location) }
    var plan: RestorePlan
    do { plan = try attempt() } catch { throw damage ?? error }
    if target == .latest { plan.bypassed = damage }
    if checksFiles { try Self.checkPresence(of: plan.files, in: entries) }
    return plan
  }

  /// Reads all manifests, because the clocks may have shown the same time in any of the backups.
  private func timestamp(at time: Int64) throws -> UInt64 {
    var manifests: [Manifest] = []
    var unreadable: BackupError?
    for entry in try entries() where entry.needsManifest {
      do throws(BackupError) { manifests.append(try manifest(entry.id)) } catch {
        if case .storageFailed = error { throw error }
        unreadable = error
      }
    }
    guard !manifests.isEmpty else { throw unreadable ?? .noBackups(location: storage.location) }
    do { return try RestorePlanner(manifests: manifests).timestamp(at: time, changePoints) } catch {
      if case .notCovered? = error as? BackupError { throw unreadable ?? error }
      throw error
    }
  }

  private func changePoints(in manifest: Manifest) throws -> [BackupPoint] {
    var first: [Int64: UInt64] = [:]
    for file in manifest.files {
      try withRecords(of: file) { records in
        for point in records.compactMap({ $0.change?.at }) {
          first[point.time] = min(first[point.time] ?? .max, point.timestamp)
        }
      }
    }
    return first.map { BackupPoint(timestamp: $0.value, time: $0.key) }.sorted { $0.timestamp < $1.timestamp }
  }
}
