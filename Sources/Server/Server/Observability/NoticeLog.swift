import FSNode
import FSPrimitives
import FSRing
import Logging

/// Writes the node's notices to the log, and keeps the metrics that are derived from them.
struct NoticeLog {
  private let log: Logger
  private let ring: Ring
  private(set) var checkpoints = CheckpointTimes()
  /// How often replicas have diverged without a majority for any one state.
  private(set) var undecidedDivergences: UInt64 = 0

  init(log: Logger, ring: Ring) {
    self.log = log
    self.ring = ring
  }

  /// Logs a notice of the turn that began at `now`.
  mutating func report(_ notice: Notice, at now: Instant) {
    let log = self.log.recording(notice.eventKind)
    switch notice {
    case .becameLeader(let shard, let term):
      log.log(level: leadership(of: shard), "became leader", metadata: ["shard": "\(shard)", "term": "\(term)"])
    case .leaderChanged(let shard, let leader, let term):
      log.log(
        level: leadership(of: shard), "leader changed",
        metadata: ["shard": "\(shard)", "leader": "\(leader.map { "\($0)" } ?? "none")", "term": "\(term)"])
    case .steppedDown(let shard, let term):
      log.log(level: leadership(of: shard), "stepped down", metadata: ["shard": "\(shard)", "term": "\(term)"])
    case .removed(let shard, let index):
      log.info("replica removed from shard", metadata: ["shard": "\(shard)", "index": "\(index)"])
    case .transactionDamaged(let id, let shard, let isCommitted):
      log.error(
        isCommitted
          ? "a committed transaction's writes were lost with a shard"
          : "rolling back a transaction whose outcome was lost with a shard",
        metadata: ["transaction": "\(id)", "shard": "\(shard)"])
    case .lanesInUse(let count):
      log.info(
        "the number of lanes with replicas has changed; the others are deleted at the next start",
        metadata: ["lanes": "\(count)"])
    case .checkpointBegan: checkpoints.began(at: now, until: ring.now())
    case .checkpointFinished(let shards, let pages):
      checkpoints.finished(at: now)
      log.info("checkpoint finished", metadata: ["shards": "\(shards)", "pages": "\(pages)"])
    case .checkpointFailed(let text): log.error("checkpoint failed", metadata: ["reason": "\(text)"])
    case .undecodable(let node, let text):
      log.error("could not decode a message from a peer", metadata: ["peer": "\(node)", "reason": "\(text)"])
    case .recoveryBegan(let generation, let survivors):
      log.warning(
        "recovering the cluster from quorum loss",
        metadata: ["generation": "\(generation)", "survivors": "\(survivors)"])
    case .peerOutdated(let node):
      log.error("ignoring a peer that runs on a stale copy of its data directory", metadata: ["peer": "\(node)"])
    case .shortage(.cap): log.warning("the log is full: rejecting writes until a checkpoint truncates it")
    case .transferringLeadership(let shard, let node, let reason):
      log.log(
        level: reason == .mostWrites ? .info : .warning, reason.text,
        metadata: ["shard": "\(shard)", "to": "\(node)"])
    case .shortage(.pages): log.warning("disk-limit reached: rejecting writes until rows are deleted")
    case .shortage(.disk): log.warning("the disk is full: rejecting writes until space is freed")
    case .shortage(nil): log.info("accepting writes again")
    case .snapshotMade(let shard, let index, let bytes):
      log.info(
        "created a snapshot for a replica that needs entries no longer in the log",
        metadata: ["shard": "\(shard)", "applied": "\(index)", "bytes": "\(bytes)"])
    case .snapshotAbandoned(let shard, let index):
      log.info(
        "abandoned snapshot; a new one will be created", metadata: ["shard": "\(shard)", "applied": "\(index)"])
    case .snapshotOffered(let shard, let node, let index, let bytes):
      log.info(
        "receiving snapshot",
        metadata: ["shard": "\(shard)", "from": "\(node)", "applied": "\(index)", "bytes": "\(bytes)"])
    case .snapshotReuses(let shard, let entries):
      log.info("receiving only the differences", metadata: ["shard": "\(shard)", "from": "\(entries.rawValue)"])
    case .snapshotInstalled(let shard, let index):
      log.info("installed snapshot", metadata: ["shard": "\(shard)", "applied": "\(index)"])
    case .snapshotRejected(let shard, let node, let text):
      log.error(
        "discarded a snapshot that failed verification",
        metadata: ["shard": "\(shard)", "from": "\(node)", "reason": "\(text)"])
    case .snapshotLacksSpace(let shard, let bytes):
      log.error(
        "not enough space for a snapshot: free disk space or raise disk-limit",
        metadata: ["shard": "\(shard)", "bytes": "\(bytes)"])
    case .advisoryLocksLost(let sessions):
      log.warning(
        "ended the sessions that hold advisory locks, because this node's lease has ended",
        metadata: ["sessions": "\(sessions.count)"])
    case .pinnedSnapshotReleased(let snapshot, let owner):
      log.warning(
        "released a pinned snapshot to free space for writes",
        metadata: ["snapshot": "\(snapshot.rawValue)", "owner": "\(owner)"])
    case .changesEvicted(let shard, let bytesMax):
      log.warning(
        "removing the oldest changes of a shard; a consumer that has not read them must start again from a snapshot",
        metadata: ["shard": "\(shard)", "limit_bytes": "\(bytesMax)"])
    case .clockJumped(let seconds):
      log.warning(
        "the clock has jumped ahead; correct it, or run `fscluster clock confirm`", metadata: ["seconds": "\(seconds)"])
    case .settingChanged(let setting, let value, nil):
      log.info("applied a cluster setting", metadata: ["setting": "\(setting.name)", "value": "\(value)"])
    case .settingChanged(let setting, let value, let own?):
      log.warning(
        "a cluster setting overrides the node's configuration",
        metadata: ["setting": "\(setting.name)", "value": "\(value)", "configured": "\(own)"])
    case .electionsFailing: log.warning("elections keep failing; using the longest election timeout for a minute")
    case .clusterVersionRaised(let version):
      log.info("the cluster version was raised", metadata: ["cluster_version": "\(version)"])
    case .linkWorkerFailed(let node, let reason):
      log.warning("the link continues without a node", metadata: ["peer": "\(node)", "reason": "\(reason)"])
    case .linkFailed(let reason):
      log.warning("the link to the other datacenter failed", metadata: ["reason": "\(reason)"])
    case .failover(let event): log.warning("automatic failover", metadata: ["detail": "\(event)"])
    case .linkCopiesAgain:
      log.warning("this standby cannot continue from the primary's changes; copying it again")
    case .stateDiverged(let shard, let node, let index):
      log.error(
        "a replica has diverged from the majority; repairing it from the leader",
        metadata: ["shard": "\(shard)", "peer": "\(node)", "index": "\(index)"])
    case .replicaCorrupt(let shard, let text):
      log.error(
        "replica is corrupt; requesting a snapshot from the leader",
        metadata: ["shard": "\(shard)", "damage": "\(text)"])
    case .compacted(let moves): log.info("compacted the page file", metadata: ["moves": "\(moves)"])
    case .reencrypted(let time):
      log.info("re-encrypted all data", metadata: ["seconds": "\(time.rawValue / 1_000_000_000)"])
    case .becamePlaceholder(let shard):
      log.info("dropping the local data of a shard that is stored on other nodes", metadata: ["shard": "\(shard)"])
    case .logDiscarded(let shard, let index):
      log.info(
        "discarded the log of a shard that is stored on other nodes",
        metadata: ["shard": "\(shard)", "applied": "\(index)"])
    case .split(let shard, let new): log.info("split shard", metadata: ["shard": "\(shard)", "new": "\(new)"])
    case .job(let id, let text): log.info("\(text)", metadata: ["job": "\(id)"])
    case .salvage(let shard, let step): log.warning(step.text, metadata: ["shard": "\(shard)"])
    case .replicaRestored(let shard, let index):
      log.info("replica repaired", metadata: ["shard": "\(shard)", "applied": "\(index)"])
    case .replicaFilled(let shard, let index):
      log.info("a new replica has received the shard's data", metadata: ["shard": "\(shard)", "applied": "\(index)"])
    case .statesDiffer(let shard, let index):
      undecidedDivergences += 1
      log.error(
        "replicas have diverged and no majority agrees; bring unavailable nodes back",
        metadata: ["shard": "\(shard)", "index": "\(index)"])
    case .scrubFinished(let bytes): log.info("scrub finished", metadata: ["bytes": "\(bytes)"])
    case .scrubDamage(let text, let outcome): report(damage: text, outcome)
    }
  }

  /// Returns the log level for leader changes. A node may have thousands of tables, and a failover should be one event.
  private func leadership(of shard: ShardID) -> Logger.Level { shard == Node.systemShard ? .info : .debug }

  private func report(damage text: String, _ outcome: ScrubOutcome) {
    let log = self.log.recording(.repair)
    let metadata: Logger.Metadata = ["damage": "\(text)"]
    switch outcome {
    case .repairing: log.error("scrub found corruption", metadata: metadata)
    case .rewritten: log.warning("rewrote a corrupt page from memory to a new location", metadata: metadata)
    case .gone: log.info("the corrupt data is no longer referenced", metadata: metadata)
    case .later: log.warning("a corrupt page has moved; leaving it to the next scrub", metadata: metadata)
    case .replicaCorrupt: log.error("scrub found corruption; rebuilding the local replica", metadata: metadata)
    case .fatal: log.error("scrub found corruption that this node cannot repair", metadata: metadata)
    }
  }
}

extension TransferReason {
  fileprivate var text: Logger.Message {
    switch self {
    case .noSpace: "transferring leadership: out of space"
    case .leaving: "transferring leadership: the shard is moving off this node"
    case .slowDisk: "transferring leadership: the disk is slow"
    case .corruptReplica: "transferring leadership: the replica is corrupt"
    case .mostWrites: "transferring leadership: moving the timestamp oracle to the node with the most writes"
    }
  }
}

extension SalvageStep {
  fileprivate var text: Logger.Message {
    switch self {
    case .began: "no replica sent an intact snapshot; salvaging the shard from fragments"
    case .matched, .matchedAfterReplay: "the salvaged shard passed verification"
    case .mismatched: "the salvaged shard failed verification; this and other nodes will retry"
    }
  }
}
