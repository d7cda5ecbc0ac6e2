/// How the clocks of a zone are set during some period.
package struct LocalTimeType: Equatable, Sendable {
  /// Seconds east of Greenwich.
  package let offset: Int
  package var isDaylightSaving = false
  package var abbreviation = ""

  package init(offset: Int, isDaylightSaving: Bool = false, abbreviation: String = "") {
    self.offset = offset
    self.isDaylightSaving = isDaylightSaving
    self.abbreviation = abbreviation
  }
}

/// The history of a zone's offsets: a list of transitions, followed by a rule that repeats every year.
///
/// All times are seconds since 2000-01-01 00:00 UTC.
package struct ZoneRules: Sendable {
  private struct Transition {
    let time: Int64
    let type: LocalTimeType
  }

  /// Applies before the first transition.
  private let initial: LocalTimeType
  /// In ascending order.
  private var transitions: [Transition] = []
  /// Applies from the last transition on, or always if there is none.
  private var recurring: PosixZone?

  init(fixed type: LocalTimeType) { initial = type }

  init(_ zone: PosixZone) {
    initial = zone.standard
    recurring = zone
  }

  /// Whether the zone has ever had another offset.
  var hasVaryingOffset: Bool {
    recurring?.observesDaylightSaving == true || transitions.contains { $0.type.offset != initial.offset }
  }

  package func type(at time: Int64) -> LocalTimeType {
    let count = transitionCount(through: time)
    if count == transitions.count, let recurring { return recurring.type(at: time) }
    return count == 0 ? initial : transitions[count - 1].type
  }

  /// Returns what an abbreviation meant when it was last used, or else when it was first used after `time`.
  func type(abbreviated abbreviation: String, at time: Int64) -> LocalTimeType? {
    let count = transitionCount(through: time)
    let transition =
      transitions[..<count].last { $0.type.abbreviation == abbreviation }
      ?? transitions[count...].first { $0.type.abbreviation == abbreviation }
    return transition?.type
  }

  /// A binary search.
  private func transitionCount(through time: Int64) -> Int {
    var candidates = transitions.indices
    while !candidates.isEmpty {
      let middle = candidates.lowerBound + candidates.count / 2
      candidates =
        transitions[middle].time <= time ? middle + 1..<candidates.upperBound : candidates.lowerBound..<middle
    }
    return candidates.lowerBound
  }
}

// MARK: - The TZif format

extension ZoneRules {
  /// Decodes a file of version 2 or later (RFC 8536). Returns nil if it is malformed or counts leap seconds.
  ///
  /// A file has a block with 32-bit times, which is skipped, the same block with 64-bit times, and a POSIX zone.
  package init?(tzif bytes: [UInt8]) {
    var rest = bytes[...]
    guard TZifBlock(&rest, timeBytes: 4) != nil, let block = TZifBlock(&rest, timeBytes: 8) else { return nil }
    guard !block.hasLeapSeconds, let first = block.types.first else { return nil }
    self.init(fixed: first)
    for (unixTime, index) in zip(block.times, block.typeIndexes) {
      let (time, overflows) = unixTime.subtractingReportingOverflow(Microseconds.unixEpoch / Microseconds.second)
      guard !overflows, index < block.types.count, time > transitions.last?.time ?? .min else { return nil }
      transitions.append(Transition(time: time, type: block.types[Int(index)]))
    }
    let footer = Array(Array(rest).trimmed)
    recurring = PosixZone(footer)
    guard recurring != nil || footer.isEmpty else { return nil }
  }
}

/// A header of a TZif file with its data.
private struct TZifBlock {
  private static let headerBytes = 44
  private static let typeBytes = 6

  /// Seconds since 1970.
  let times: [Int64]
  let typeIndexes: [UInt8]
  let hasLeapSeconds: Bool
  private(set) var types: [LocalTimeType] = []

  /// Removes the block from the start of `bytes`.
  init?(_ bytes: inout ArraySlice<UInt8>, timeBytes: Int) {
    func take(_ count: Int) -> [UInt8] {
      let taken = Array(bytes.prefix(count))
      bytes = bytes.dropFirst(count)
      return taken
    }
    func takeCount() -> Int { Int(UInt32(truncatingIfNeeded: Self.integer(take(4)))) }

    guard bytes.count >= Self.headerBytes, take(20).starts(with: "TZif".utf8) else { return nil }
    let indicatorCount = takeCount() + takeCount()
    let leapCount = takeCount()
    let timeCount = takeCount()
    let typeCount = takeCount()
    let nameBytes = takeCount()
    let unusedBytes = leapCount * (timeBytes + 4) + indicatorCount
    guard bytes.count >= timeCount * (timeBytes + 1) + typeCount * Self.typeBytes + nameBytes + unusedBytes else {
      return nil
    }
    hasLeapSeconds = leapCount > 0
    times = (0..<timeCount).map { _ in Self.integer(take(timeBytes)) }
    typeIndexes = take(timeCount)
    let records = (0..<typeCount).map { _ in take(Self.typeBytes) }
    let names = take(nameBytes)
    bytes = bytes.dropFirst(unusedBytes)
    for record in records {
      let offset = Int(Self.integer(Array(record[..<4])))
      guard abs(offset) < 2 * 86_400 else { return nil }
      let name = String(utf8: names.dropFirst(Int(record[5])).prefix { $0 != 0 })
      types.append(LocalTimeType(offset: offset, isDaylightSaving: record[4] != 0, abbreviation: name))
    }
  }

  /// Decodes a signed big-endian integer.
  private static func integer(_ bytes: [UInt8]) -> Int64 {
    bytes.reduce(bytes[0] < 0x80 ? 0 : -1) { $0 << 8 | Int64($1) }
  }
}
