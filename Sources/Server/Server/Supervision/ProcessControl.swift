import FSPrimitives
import FSRing
import Logging

/// The duties of lane 0 for the whole process: the listening socket, signals, and notifications for the service manager.
final class ProcessControl {
  private let parts: ProcessParts
  private let configuration: ServerConfiguration
  private let ring: Ring
  private let lanes: Lanes
  private let clients: Clients
  private let certificates: Certificates
  private let lifecycle: Lifecycle
  private let health: HealthMonitor
  private let log: Logger
  /// Both are nil unless the server is the whole process.
  var logOutput: LogOutput?
  var serviceManager: ServiceManager?

  init(
    parts: ProcessParts, configuration: ServerConfiguration, ring: Ring, lanes: Lanes, clients: Clients,
    certificates: Certificates, lifecycle: Lifecycle, health: HealthMonitor, log: Logger
  ) {
    self.parts = parts
    self.configuration = configuration
    self.ring = ring
    self.lanes = lanes
    self.clients = clients
    self.certificates = certificates
    self.lifecycle = lifecycle
    self.health = health
    self.log = log
  }

  func reportStatus() { serviceManager?.report(status: health.serviceStatus) }

  /// Blocks until the threads of the other lanes have ended, or for a limited time.
  func waitForOtherLanes() { parts.threads.waitForEnd(atMost: .seconds(6)) }

  /// Begins to accept connections, and reports that the node is ready.
  func listen() throws(StartupError) {
    let address = parts.listenAddress
    do throws(SystemError) { clients.listen(try ListenerBox(address)) } catch {
      throw StartupError(error.isAddressInUse ? "\(configuration.listen) is in use\(holder(of: address))" : "\(error)")
    }
    reportStatus()
    serviceManager?.reportReady()
    log.info(
      "listening",
      metadata: [
        "address": "\(configuration.listen)", "advertise": "\(configuration.advertise)",
        "node": "\(configuration.node)",
      ])
  }

  private func holder(of address: SocketAddress) -> String {
    guard let holder = PortHolder.find(port: address.port) else { return " by another process" }
    return " by \(holder)"
  }

  // MARK: - Signals

  func pollSignals() { parts.signals.poll(ring) }

  /// Handles a completion with the token `signal`.
  func handleSignal(_ result: Int32, at now: Instant) {
    let number = parts.signals.take(result)
    pollSignals()
    guard let number else { return }
    if number == Signals.reload { return reload() }
    lifecycle.stop(signal: number, at: now)
    guard case .draining = lifecycle.phase else { return }
    serviceManager?.reportStopping()
    reportStatus()
  }

  /// Handles SIGHUP. The reload ends when the certificates have been loaded in the background.
  private func reload() {
    if lifecycle.phase == .serving { serviceManager?.reportReloading() }
    var isLogRotation = false
    do throws(SystemError) { isLogRotation = try logOutput?.reopen() ?? false } catch {
      log.error("could not reopen the log", metadata: ["reason": "\(error)"])
    }
    log.info(isLogRotation ? "reloading; reopened the log" : "reloading")
    certificates.reload()
    // Each key rotation rewrites all data, so a daily log rotation must not cause one. A failure has been logged.
    lanes.runInAll { [isLogRotation] in try? $0.keys.rotate(onlyIfChanged: isLogRotation) }
  }

  func reloadFinished() { if lifecycle.phase == .serving { serviceManager?.reportReady() } }
}
