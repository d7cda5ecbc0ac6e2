import FSAPI
import FSNode
import FSRing
import FSSealing
import FSStore
import Logging

/// Rotates the data key of a running node, and destroys the old keys when the node has re-encrypted its data
/// (Docs/Decisions/0065).
///
/// Invariant: every change of the active key starts a new pass before the node's next step, so a finished pass always
/// refers to the active key.
final class KeyRotator {
  /// Nil if the node does not use encryption.
  private let encryption: Encryption?
  /// The node's queue uses the keys of lane 0. Nil in the other lanes.
  private let auditQueue: AuditQueue?
  private let node: Node
  private let ring: Ring
  private let log: Logger
  /// Why the `keys` file could not be updated. The update is retried every second.
  private var failure: KeyError?

  init(_ encryption: Encryption?, auditQueue: AuditQueue?, node: Node, ring: Ring, log: Logger) {
    self.encryption = encryption
    self.auditQueue = auditQueue
    self.node = node
    self.ring = ring
    self.log = log
    shareKeys()
    beginPassIfNeeded()
  }

  private func shareKeys() {
    guard let encryption else { return }
    auditQueue?.use(RecordSealer(encryption.sealer.keyring))
  }

  private var table: KeyTable? { encryption?.sealer.keyring.table }

  private func beginPassIfNeeded() {
    guard let table, table.needsReencryption else { return }
    node.beginReencryption(before: Epoch(table.firstEpoch), at: ring.now())
    log.info("re-encrypting old data")
  }

  /// Reloads the master keys and switches to a new data key. Nothing changes on failure.
  /// - Parameter onlyIfChanged: Whether to do nothing unless the master key file asks for a change.
  func rotate(onlyIfChanged: Bool = false) throws(KeyError) {
    guard let encryption else { return }
    do throws(KeyError) {
      if onlyIfChanged, try !encryption.hasMasterKeyChanged() { return }
      try encryption.rotate(in: node.currentEpoch)
    } catch {
      log.error("key rotation failed; the keys are unchanged", metadata: ["reason": "\(error)"])
      throw error
    }
    log.info("keys rotated", metadata: encryption.metadata)
    shareKeys()
    beginPassIfNeeded()
  }

  /// Writes pending changes of the `keys` file, and destroys the old keys once the pass has finished. Called every
  /// second.
  func maintain() {
    guard let encryption, node.failure == nil else { return }
    defer { shareKeys() }
    do throws(KeyError) {
      if table?.needsReencryption == true, node.reencryption?.stage == .finished, auditQueue?.hasOldKeys != true {
        try encryption.destroyOldKeys(sequence: node.durableSequence)
        log.info("all data is encrypted with the current data key; no other key remains", metadata: encryption.metadata)
      }
      try encryption.writeIfChanged()
      failure = nil
    } catch {
      if error != failure { log.error("could not update the `keys` file; retrying", metadata: ["reason": "\(error)"]) }
      failure = error
    }
  }

  // MARK: Status

  var isEnabled: Bool { encryption?.isSealing ?? false }
  private var activeKey: KeyTable.Wrapped? { isEnabled ? table?.keys.last : nil }
  private var oldKeys: UInt64 { (encryption?.keyCount ?? 0) - (isEnabled ? 1 : 0) }
  private var hasPlaintext: Bool { table?.hasPlaintext ?? true }

  /// The pass that keeps the old keys from being destroyed, if any.
  private var pass: ReencryptionStatus? { table?.needsReencryption == true ? node.reencryption : nil }
  /// It reaches 100 only when the `keys` file has been updated, and is 0 without encryption.
  private var percent: UInt64 { pass.map { min(99, $0.percent) } ?? (isEnabled ? 100 : 0) }

  /// Serves this lane's part of a request.
  func serve(_ request: EncryptionRequest) -> Result<KeyStatus, Problem> {
    if request == .rotate {
      guard encryption != nil else {
        return .failure(
          Problem(.conflict, "This node does not encrypt its data. Set `encryption-key-file` and restart it."))
      }
      do throws(KeyError) { try rotate() } catch {
        return .failure(Problem(.conflict, "The keys of \(node.settings.me.node) are unchanged: \(error)."))
      }
    }
    return .success(
      KeyStatus(
        key: activeKey.map { ($0.id, $0.created) }, oldKeys: oldKeys, hasPlaintext: hasPlaintext, percent: percent,
        stage: pass?.stage.rawValue, obstacle: obstacle))
  }

  private var obstacle: String? {
    guard let pass else { return nil }
    if node.failure != nil { return "a restart of the failed node" }
    if pass.stage == .finished, auditQueue?.hasOldKeys == true { return "a write of the `audit-queue` file" }
    return pass.obstacle?.rawValue ?? failure.map { "a write of the `keys` file (\($0))" }
  }

  func addMetrics(to page: inout Exposition) {
    page.gauge(
      "data_key_created_timestamp_seconds", "When the active data key was created; 0 without encryption.",
      activeKey?.created ?? 0, across: .min)
    page.gauge(
      "oldest_data_key_created_timestamp_seconds", "When the oldest data key was created; 0 if there is none.",
      table?.keys.first?.created ?? 0, across: .min)
    page.gauge(
      "plaintext_on_disk", "1 if the page file or the log may contain unencrypted data.", hasPlaintext ? 1 : 0,
      across: .max)
    page.gauge(
      "reencryption_progress_percent", "Progress of re-encryption: 100 when finished, 0 without encryption.", percent,
      across: .min)
  }
}
