// The script commands. A line is a command name followed by words and key=value options.
//
//     cluster N [leases=off] [apply=manual] [cache= append= unapplied= inflight=]     advance MS     tick N
//     timeout N (advance to its deadline and tick)     elect N, win N [among=1,2]     stabilize [loud] [among=1,2]
//     join N (an empty replica)     members N VOTER,…     learner N +M or -M     cancel N
//     propose N TEXT   propose-large N BYTES   read N ID   lease N   transfer N TO   unreachable N TO   apply N INDEX
//     capacity N LEVEL (ample, scarce, exhausted, busy)     needed N FORMER-MEMBER
//     persist N [through=REQUEST]     load N [failing, gone]     install N from=M (a snapshot of M)
//     crash N [keeping=REQUESTS]     start N     status [N]
//     lose N after=INDEX [from=INDEX through=INDEX] (damage a crashed replica's log after its checkpoint)
//     deliver, drop, duplicate [1->2] [KIND] [nth=]     send 1->2 KIND term= … (inject a message)

import FSPrimitives

@testable import FSRaft

struct ScriptLine {
  let name: String
  let words: [String]
  let options: [String: String]

  init?(_ text: String) {
    let parts = text.split(separator: " ").map(String.init)
    guard let first = parts.first, !first.hasPrefix("#") else { return nil }
    name = first
    words = parts.dropFirst().filter { !$0.contains("=") }
    var options: [String: String] = [:]
    for part in parts.dropFirst() where part.contains("=") {
      let pair = part.split(separator: "=", maxSplits: 1)
      options[String(pair[0])] = pair.count > 1 ? String(pair[1]) : ""
    }
    self.options = options
  }

  /// Returns the word at `at` as a replica number.
  func replica(_ at: Int) -> Int { at < words.count ? Int(words[at]) ?? 0 : 0 }
  func number(_ key: String) -> UInt64? { options[key].flatMap { UInt64($0) } }

  /// Parses a position written as index/term.
  func position(_ key: String) -> (LogIndex, Term) {
    let parts = (options[key] ?? "0/0").split(separator: "/").map { UInt64($0) ?? 0 }
    return (LogIndex(parts[0]), Term(parts[1]))
  }
}

extension ScriptWorld {
  func run(_ line: ScriptLine) {
    switch line.name {
    case "cluster": runCluster(line)
    case "timeout": runTimeout(line)
    case "advance": now = now + .milliseconds(UInt64(line.words[0]) ?? 0)
    case "tick": step(line.replica(0), .tick)
    case "elect", "win": runElect(line)
    case "propose": propose(line.replica(0), Array(line.words[1].utf8))
    case "propose-large": propose(line.replica(0), [UInt8](repeating: 120, count: Int(line.words[1]) ?? 0))
    case "join": join(line.replica(0))
    case "members":
      change(line.replica(0), .voters(line.words[1].split(separator: ",").compactMap { Int($0) }.map(member)))
    case "learner": runLearner(line)
    case "cancel": change(line.replica(0), .cancel)
    case "persist": persist(line.replica(0), through: line.number("through"))
    case "deliver": runDeliver(line)
    case "drop": runDrop(line)
    case "duplicate": inFlight = inFlight.flatMap { matches($0, line) ? [$0, $0] : [$0] }
    case "send": runSend(line)
    case "stabilize": runStabilize(line)
    case "read": step(line.replica(0), .readRequested(UInt64(line.words[1]) ?? 0))
    case "lease": runLease(line)
    case "transfer": step(line.replica(0), .transferRequested(member(line.replica(1))))
    case "unreachable": step(line.replica(0), .unreachable(member(line.replica(1))))
    case "needed": step(line.replica(0), .stillNeeded(member(line.replica(1))))
    case "silent": step(line.replica(0), .silent(member(line.replica(1))))
    case "reachable": step(line.replica(0), .reachable(member(line.replica(1))))
    case "capacity":
      let levels: [String: CapacityLevel] = [
        "scarce": .scarce, "exhausted": .exhausted, "busy": .busy, "restoring": .restoring,
      ]
      step(line.replica(0), .capacityChanged(levels[line.words[1]] ?? .ample))
    case "load": runLoad(line)
    case "install": runInstall(line)
    case "apply": apply(line.replica(0), LogIndex(UInt64(line.words[1]) ?? 0))
    case "crash": crash(line.replica(0), keeping: Int(line.number("keeping") ?? 0))
    case "lose":
      let (first, last) = (LogIndex(line.number("from") ?? 1), LogIndex(line.number("through") ?? 1 << 40))
      lose(line.replica(0), first...last, after: LogIndex(line.number("after") ?? 0))
    case "start":
      boot(line.replica(0))
    case "status": runStatus(line)
    default: output.append("unknown command \(line.name)")
    }
  }

  private func runCluster(_ line: ScriptLine) {
    settings.leases = line.options["leases"] != "off"
    if let bytes = line.number("cache") { settings.cacheBytesMax = Int(bytes) }
    if let bytes = line.number("append") { (settings.appendBytesMax, settings.entryBytesMax) = (Int(bytes), 48) }
    if let bytes = line.number("unapplied") { settings.unappliedBytesMax = Int(bytes) }
    if let messages = line.number("inflight") { settings.inflightMessagesMax = Int(messages) }
    settings.entryBytesMax = min(settings.entryBytesMax, settings.unappliedBytesMax)
    settings.quiesceAfter = line.number("quiesce").map { .milliseconds($0) }
    appliesAtOnce = line.options["apply"] != "manual"
    bootstrap(Int(line.words[0]) ?? 3)
  }

  /// Advances the clock to a replica's deadline and ticks the replica.
  private func runTimeout(_ line: ScriptLine) {
    guard let deadline = replicas[line.replica(0)]?.group?.nextDeadline else { return }
    now = max(now, deadline)
    step(line.replica(0), .tick)
  }

  /// Advances past all leases and timeouts, so that an old leader steps down, and lets the replica campaign. After
  /// `elect` its first entry is replicated; after `win` that entry is still in flight. Only notable events are printed.
  private func runElect(_ line: ScriptLine) {
    let before = output.count
    now = now + settings.electionTimeoutMax + .milliseconds(1)
    for i in among(line).sorted() where replicas[i]?.group?.isLeader == true { step(i, .tick) }
    step(line.replica(0), .tick)
    output.removeLast(output.count - before)
    if line.name == "win" { return stabilize(quiet: true, among: among(line), isElection: true) }
    runStabilize(line)
  }

  private func among(_ line: ScriptLine) -> Set<Int> {
    guard let list = line.options["among"] else { return Set(1...count) }
    return Set(list.split(separator: ",").compactMap { Int($0) })
  }

  private func runStabilize(_ line: ScriptLine) {
    stabilize(quiet: !line.words.contains("loud"), among: among(line))
  }

  // MARK: Messages

  /// Returns whether a message matches the line's `1->2` and kind filters. `nth=` then selects one of the matches.
  private func matches(_ message: RaftMessage, _ line: ScriptLine) -> Bool {
    line.words.allSatisfy { word in
      if word == "all" { return true }
      if word.contains("->") {
        let ends = word.split(separator: "->", omittingEmptySubsequences: false).map(String.init)
        return (ends[0] == "*" || ends[0] == "\(message.fromNode)")
          && (ends[1] == "*" || ends[1] == "\(message.toNode)")
      }
      return word == message.body.kind
    }
  }

  private func take(_ line: ScriptLine) -> [RaftMessage] {
    var taken = inFlight.indices.filter { matches(inFlight[$0], line) }
    if let nth = line.number("nth") { taken = taken.indices.contains(Int(nth) - 1) ? [taken[Int(nth) - 1]] : [] }
    let messages = taken.map { inFlight[$0] }
    for i in taken.reversed() { inFlight.remove(at: i) }
    return messages
  }

  private func runDeliver(_ line: ScriptLine) {
    let messages = take(line)
    if messages.isEmpty { output.append("nothing to deliver") }
    for message in messages { deliver(message) }
  }

  private func runDrop(_ line: ScriptLine) {
    for message in take(line) { output.append("lost: \(message.line)") }
  }

  /// Injects a message, like a delayed or duplicated one: `send 3->1 vote term=9 last=1/1`.
  private func runSend(_ line: ScriptLine) {
    let ends = line.words[0].split(separator: "->").compactMap { Int($0) }
    let last = line.position("last")
    let request = VoteRequest(
      lastIndex: last.0, lastTerm: last.1, transfer: line.words.contains("transfer"),
      configurationIndex: LogIndex(line.number("members") ?? 1))
    var from = member(ends[0])
    if let other = line.number("incarnation") { from.incarnation = Incarnation(other) }
    let body: RaftMessage.Body
    switch line.words[1] {
    case "prevote": body = .preVote(request)
    case "vote": body = .vote(request)
    case "timeout-now": body = .timeoutNow(target: member(Int(line.number("target") ?? 0)))
    case "append-reply":
      let accepted = (line.number("accepted")).map { LogIndex($0) }
      body = .appendReply(
        AppendReply(
          outcome: accepted.map { .accepted(match: $0, received: $0) }
            ?? .rejected(
              previousIndex: line.position("prev").0, hintIndex: line.position("hint").0,
              hintTerm: line.position("hint").1),
          sentAt: .zero, readRound: 0))
    default: return output.append("cannot make \(line.words[1])")
    }
    deliver(
      RaftMessage(
        shard: ShardID(1), from: from, to: member(ends[1]), term: Term(line.number("term") ?? 0), body: body))
  }

  private func runLearner(_ line: ScriptLine) {
    let who = member(Int(line.words[1].dropFirst()) ?? 0)
    change(line.replica(0), line.words[1].hasPrefix("-") ? .removeLearner(who) : .addLearner(who))
  }

  // MARK: Inspection

  private func runLease(_ line: ScriptLine) {
    let has = replicas[line.replica(0)]?.group?.canServeRead(at: now) == true
    output.append("n\(line.replica(0)) \(has ? "may" : "may not") serve reads under its lease")
  }

  private func runLoad(_ line: ScriptLine) {
    let i = line.replica(0)
    guard let replica = replicas[i], let request = replica.loads.first else { return output.append("nothing to load") }
    replicas[i]?.loads.removeFirst()
    if line.words.contains("gone") { return step(i, .entriesGone(request)) }
    step(i, .entriesLoaded(request, line.words.contains("failing") ? [] : replica.disk.load(request)))
  }

  /// Installs a snapshot of another replica's applied state.
  private func runInstall(_ line: ScriptLine) {
    let i = line.replica(0)
    guard let group = replicas[i]?.group, let source = replicas[Int(line.number("from") ?? 0)], let from = source.group
    else { return output.append("no source replica for the snapshot") }
    let position = LogPosition(index: source.applied, term: from.term(at: source.applied) ?? .zero)
    guard group.wantsSnapshot(endingAt: position) else {
      return output.append("n\(i) does not want a snapshot of \(position.index)/\(position.term)")
    }
    let applied = from.appliedConfiguration
    replicas[i]?.disk.snapshots[position.index] = Array(source.disk.entries.prefix(Int(position.index.rawValue)))
    replicas[i]?.applied = position.index
    step(
      i,
      .snapshotInstalled(
        SnapshotMark(position: position, configurationIndex: applied.index, configuration: applied.configuration)))
  }

  private func runStatus(_ line: ScriptLine) {
    for i in line.words.isEmpty ? Array(1...count) : [line.replica(0)] {
      guard let group = replicas[i]?.group else {
        output.append("n\(i) down")
        continue
      }
      let members = group.configurationIndex <= LogIndex(1) ? "" : " members=\(group.configuration.text)"
      output.append(
        "n\(i) \(group.role) \(group.term) vote=\(group.vote.map(\.description) ?? "-")"
          + " last=\(group.lastIndex)/\(group.lastTerm) durable=\(group.durableIndex) commit=\(group.commitIndex)"
          + " memory>\(group.cacheFloor) held=\(group.heldByAll)\(members)\(group.isQuiescent ? " quiescent" : "")")
      for follower in group.followers {
        output.append(
          "   \(follower.member) \(follower.isProbing ? "probe" : "replicate") match=\(follower.match)"
            + " next=\(follower.next) inflight=\(follower.inflightBytes)"
            + (group.membersAwaitingSnapshot.contains { $0.member == follower.member } ? " gets a snapshot" : ""))
      }
    }
  }
}
