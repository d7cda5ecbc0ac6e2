import FSAPI
import FSPrimitives
import FSSQL

/// The clients that run SQL, and the storage sweeper. This file schedules them; `SQLWorkload` has the statements and the checks.
final class SQLClients: ScriptedClient {
  private var coroutines: [Coroutine] = []
  private var connections: [SQLConnection] = []
  /// The engine of each machine's current process. Never iterated.
  private var engines: [Int: (generation: UInt64, engine: SQLEngine)] = [:]
  private var lastSession: UInt64 = 0
  private lazy var workload = SQLWorkload(self)
  private(set) var isStopped = false

  private static let clients = 4

  private var isActive: Bool { !world.isHealing && !isStopped }

  func start() {
    watchConnections()
    spawn(after: .milliseconds(900)) { [self] coroutine in
      while !isStopped, !connected(coroutine, workload.createSchema) { sleep(.milliseconds(200), coroutine) }
      for _ in 0..<Self.clients { spawn(after: .zero, runClient) }
      while isActive { _ = sweep(coroutine, while: { isActive }) }
    }
  }

  /// Waits for the clients, and makes the final checks.
  func finish() {
    wait(for: "all SQL sessions have ended", within: .seconds(90)) { coroutines.allSatisfy(\.isFinished) }
    spawn(after: .zero) { [self] coroutine in
      while !isStopped, !sweep(coroutine, while: { false }) {}
      while !isStopped, !connected(coroutine, workload.checkAtTheEnd) { sleep(.milliseconds(200), coroutine) }
    }
    wait(for: "unused storage is removed and the SQL tables are read", within: .seconds(90)) {
      coroutines.allSatisfy(\.isFinished)
    }
  }

  /// Ends all threads. From now on, nothing blocks.
  override func stop() {
    isStopped = true
    while let coroutine = coroutines.popLast() { coroutine.resume() }
    super.stop()
  }

  func deliver(_ reply: SessionReply, to id: SessionID) { connections.first { $0.id == id }?.receive(reply) }

  /// Called by a coroutine.
  func sleep(_ duration: Nanoseconds, _ coroutine: Coroutine) {
    guard !isStopped else { return }
    after(duration, coroutine.resume)
    coroutine.suspend()
  }

  private func spawn(after pause: Nanoseconds, _ body: @escaping (Coroutine) -> Void) {
    weak var this: Coroutine?
    let coroutine = Coroutine { this.map(body) }
    this = coroutine
    coroutines.append(coroutine)
    after(pause, coroutine.resume)
  }

  /// Lets sessions notice that their process has ended. Some clients disconnect, and in the end all those of removed nodes.
  private func watchConnections() {
    for connection in connections {
      if world.isHealing ? !world.members.contains(where: { $0 === connection.machine }) : random.chance(1, outOf: 100)
      {
        connection.terminate()
      }
      if connection.isLost { connection.wake() }
    }
    after(.milliseconds(100), watchConnections)
  }

  private func runClient(_ coroutine: Coroutine) {
    while isActive {
      sleep(.milliseconds(50), coroutine)
      _ = connected(coroutine) { (connection) throws(SQLError) in
        while isActive, connection.isUsable, !random.chance(1, outOf: 30) {
          do throws(SQLError) { try workload.act(connection) } catch { check(error) }
          sleep(.milliseconds(random.below(random.chance(1, outOf: 2) ? 5 : 600)), coroutine)
        }
      }
    }
  }

  /// Sweeps on one node until nothing is left and `continues` is false. Returns false if the node was lost.
  private func sweep(_ coroutine: Coroutine, while continues: () -> Bool) -> Bool {
    var isComplete = false
    _ = connected(coroutine) { connection in
      let sweeper = StorageSweeper(engine: connection.engine, host: connection)
      repeat {
        sleep(.milliseconds(700), coroutine)
        isComplete = !sweeper.sweep()
      } while connection.isUsable && (continues() || !isComplete)
    }
    return isComplete
  }

  /// Runs `body` with a new connection. Returns false if it throws.
  private func connected(_ coroutine: Coroutine, _ body: (SQLConnection) throws(SQLError) -> Void) -> Bool {
    let machine = world.machines[anyNode()]
    if engines[machine.index]?.generation != machine.generation {
      let engine = SQLEngine(version: "0", memoryBytes: 64 << 20, nonce: UInt32(truncatingIfNeeded: random.next()))
      engines[machine.index] = (machine.generation, engine)
    }
    guard let engine = engines[machine.index]?.engine else { preconditionFailure("the engine exists") }
    lastSession += 1
    let connection = SQLConnection(SessionID(lastSession), to: machine, engine: engine, self, coroutine)
    connections.append(connection)
    defer {
      connection.close()
      connections.removeAll { $0 === connection }
    }
    do { try body(connection) } catch {
      check(error)
      return false
    }
    return true
  }

  /// Fails the run unless faults or concurrent transactions explain the error.
  private func check(_ error: SQLError) {
    let expected = ["23503", "23505", "40001", "40003", "40P01", "53000", "53100", "55000", "55P03", "57P01", "72000"]
    guard !isStopped, !expected.contains(error.state.code) else { return }
    world.fail("valid statements are understood", "\(error.state.code) \(error.message): \(error.detail ?? "")")
  }
}
