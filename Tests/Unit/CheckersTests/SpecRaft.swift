import FSCheckers
import FSPrimitives

/// A model of the Raft specification, in which any replica may take any enabled action at any time. There are no
/// messages: an action reads the other replica directly, which allows more interleavings than a network. The model
/// emits facts and can make one of several mistakes known from real implementations.
struct SpecRaft {
  enum Mistake: CaseIterable {
    case voteNotPersisted, staleLogElected, commitBeforeFlush, truncateOnStaleAppend, applyTwice,
      acknowledgeEarly
  }

  struct Replica {
    var term: UInt64 = 0
    var vote: Int?
    var durableVote: (term: UInt64, vote: Int?) = (0, nil)
    var log: [LogFact] = []
    var durableLog: [LogFact] = []
    var leads = false
    var committed = 0
    var applied = 0
    var checkpoint = 0
    var isUp = true
  }

  var random: SeededRandom
  var mistake: Mistake?
  var replicas: [Replica]
  var facts: [RaftFact] = []
  private var commands: UInt64 = 0

  init(seed: UInt64, voters: Int, mistake: Mistake? = nil) {
    random = SeededRandom(seed: seed)
    self.mistake = mistake
    replicas = [Replica](repeating: Replica(), count: voters)
  }

  static func node(_ slot: Int) -> NodeID { NodeID(UInt32(slot + 1)) }
  var nodes: [NodeID] { replicas.indices.map(Self.node) }

  /// The state for `checkRaftInvariants`. Replicas that are down are represented by their durable state.
  var observations: [ReplicaObservation] {
    replicas.indices.map { slot in
      let replica = replicas[slot]
      let log = replica.isUp ? replica.log : replica.durableLog
      let durable = zip(log, replica.durableLog).prefix { $0 == $1 }.count
      return ReplicaObservation(
        node: Self.node(slot), term: Term(replica.term), role: replica.leads ? .leader : .follower, log: log,
        committed: LogIndex(UInt64(replica.isUp ? replica.committed : 0)),
        applied: LogIndex(UInt64(replica.isUp ? replica.applied : 0)), durable: LogIndex(UInt64(durable)))
    }
  }

  /// One action of one replica; its facts are appended to `facts`.
  mutating func act() {
    let slot = Int(random.below(UInt64(replicas.count)))
    guard replicas[slot].isUp else { return random.chance(1, outOf: 3) ? recover(slot) : () }
    switch random.below(100) {
    case 0..<5: campaign(slot)
    case 5..<15: propose(leader ?? slot)
    case 15..<50: replicate(leader ?? slot, to: slot)
    case 50..<60: replicate(slot, to: Int(random.below(UInt64(replicas.count))))
    case 60..<80: persist(slot)
    case 80..<90: advance(leader ?? slot)
    case 90..<99: apply(slot)
    default: crash(slot)
    }
  }

  /// The running leader with the highest term.
  private var leader: Int? {
    let leaders = replicas.indices.filter { replicas[$0].leads }
    return leaders.max { replicas[$0].term < replicas[$1].term }
  }

  private mutating func campaign(_ slot: Int) {
    guard leader == nil || random.chance(1, outOf: 10) else { return }
    let term = replicas[slot].term + 1
    var votes = 0
    for voter in replicas.indices where replicas[voter].isUp && (voter == slot || random.chance(3, outOf: 4)) {
      guard replicas[voter].term < term, isUpToDate(replicas[slot], than: replicas[voter]) else { continue }
      becomeFollower(voter, term, vote: slot)
      votes += 1
    }
    guard votes > replicas.count / 2, replicas[slot].vote == slot, replicas[slot].term == term else { return }
    replicas[slot].leads = true
    facts.append(.becameLeader(Self.node(slot), Term(term)))
    append(slot, LogFact(term: Term(term), checksum: term &* 1_000_000))
  }

  private func isUpToDate(_ candidate: Replica, than voter: Replica) -> Bool {
    if mistake == .staleLogElected { return true }
    let (mine, its) = (candidate.log.last?.term ?? .zero, voter.log.last?.term ?? .zero)
    return (mine, candidate.log.count) >= (its, voter.log.count)
  }

  private mutating func becomeFollower(_ slot: Int, _ term: UInt64, vote: Int?) {
    replicas[slot].term = term
    replicas[slot].vote = vote
    replicas[slot].leads = false
    if mistake == .voteNotPersisted, random.chance(1, outOf: 2) { return }
    replicas[slot].durableVote = (term, vote)
    facts.append(.votePersisted(Self.node(slot), Term(term), vote: vote.map(Self.node)))
  }

  private mutating func append(_ slot: Int, _ entry: LogFact) {
    replicas[slot].log.append(entry)
    facts.append(.appended(Self.node(slot), LogIndex(UInt64(replicas[slot].log.count)), entry))
  }

  private mutating func propose(_ slot: Int) {
    guard replicas[slot].leads else { return }
    commands += 1
    append(slot, LogFact(term: Term(replicas[slot].term), checksum: commands))
  }

  private mutating func replicate(_ leader: Int, to follower: Int) {
    guard replicas[leader].leads, leader != follower, replicas[follower].isUp else { return }
    guard replicas[follower].term <= replicas[leader].term else { return }
    if replicas[follower].term < replicas[leader].term { becomeFollower(follower, replicas[leader].term, vote: nil) }
    let source = replicas[leader].log
    let end = Int(random.below(UInt64(source.count))) + 1
    let same = zip(source, replicas[follower].log).prefix { $0 == $1 }.count
    if mistake == .truncateOnStaleAppend, end < same {
      replicas[follower].log.removeSubrange(max(0, end - 1)...)
      append(follower, source[end - 1])
    }
    guard end > same else { return }
    replicas[follower].log.removeSubrange(same...)
    for entry in source[same..<end] { append(follower, entry) }
    commit(follower, through: min(end, replicas[leader].committed))
  }

  private mutating func persist(_ slot: Int) {
    replicas[slot].durableLog = replicas[slot].log
    facts.append(.logPersisted(Self.node(slot), through: LogIndex(UInt64(replicas[slot].log.count))))
  }

  private mutating func advance(_ leader: Int) {
    let me = replicas[leader]
    guard me.leads, let last = me.log.indices.last(where: { isOnMajority($0, of: me) }), last >= me.committed else {
      return
    }
    guard me.log[last].term.rawValue == me.term else { return }
    commit(leader, through: last + 1)
  }

  private func isOnMajority(_ offset: Int, of leader: Replica) -> Bool {
    let holders = replicas.count { replica in
      let log = mistake == .commitBeforeFlush ? replica.log : replica.durableLog
      return log.indices.contains(offset) && log[offset] == leader.log[offset]
        && replica.term <= leader.term && zip(log, leader.log).prefix(offset + 1).allSatisfy { $0 == $1 }
    }
    return holders > replicas.count / 2
  }

  private mutating func commit(_ slot: Int, through end: Int) {
    while replicas[slot].committed < end {
      let entry = replicas[slot].log[replicas[slot].committed]
      if mistake == .acknowledgeEarly, end == replicas[slot].log.count {
        facts.append(.acknowledged(LogIndex(UInt64(end + 1)), checksum: nil))
      }
      replicas[slot].committed += 1
      let index = LogIndex(UInt64(replicas[slot].committed))
      facts.append(.committed(Self.node(slot), index, entry, in: Term(replicas[slot].term)))
      if replicas[slot].leads { facts.append(.acknowledged(index, checksum: entry.checksum)) }
    }
  }

  private mutating func apply(_ slot: Int) {
    guard replicas[slot].applied < replicas[slot].committed else { return }
    let entry = replicas[slot].log[replicas[slot].applied]
    if mistake != .applyTwice || random.chance(9, outOf: 10) { replicas[slot].applied += 1 }
    facts.append(
      .applied(Self.node(slot), LogIndex(UInt64(replicas[slot].applied)), checksum: entry.checksum))
    let isDurable = replicas[slot].durableLog.starts(with: replicas[slot].log.prefix(replicas[slot].applied))
    if isDurable, random.chance(1, outOf: 5) { replicas[slot].checkpoint = replicas[slot].applied }
  }

  private mutating func crash(_ slot: Int) {
    replicas[slot].isUp = false
    replicas[slot].leads = false
    facts.append(.crashed(Self.node(slot)))
  }

  private mutating func recover(_ slot: Int) {
    var replica = replicas[slot]
    replica.isUp = true
    // The last flush may have reached the disk without having been reported.
    if random.chance(1, outOf: 3) { replica.durableLog = replica.log }
    (replica.term, replica.vote) = replica.durableVote
    replica.log = replica.durableLog
    (replica.committed, replica.applied) = (replica.checkpoint, replica.checkpoint)
    replicas[slot] = replica
    let recovery = Recovery(
      term: Term(replica.term), vote: replica.vote.map(Self.node), applied: LogIndex(UInt64(replica.checkpoint)),
      log: Array(replica.log[replica.checkpoint...]))
    facts.append(.recovered(Self.node(slot), recovery))
  }
}
