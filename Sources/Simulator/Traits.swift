import Primitives

/// What kind of world a run has. The seed's remainders choose, so that any hundred seeds in a row have all kinds; a scenario
/// overrules what it depends on.
struct Traits {
  var founders: Int
  /// Two more machines than founders stand ready, and members change.
  var hasChurn: Bool
  var hasLeases: Bool
  /// The clients' table has three replicas, however many nodes there are, and its shards are split, merged and moved; by their size too.
  var hasPlacement: Bool
  var autoSplits: Bool
  /// Nodes are in datacenters and zones, and some prefer to lead.
  var hasLabels: Bool
  /// Processes also end at the moments that matter most, and logs rot between two of them.
  var hasMishaps = true

  // Clients
  var keys = 10
  /// How many names of further tables they choose from; 0: they do not.
  var tablesMax: UInt64
  /// At times all of them are silent, long enough for a group to become quiescent.
  var hasLulls: Bool
  /// They hardly rest, and leave nodes that do not serve them.
  var isSteady = false
  /// The first of them is so, only writes, and gives up soon: how long nothing can be written is measured.
  var hasPacer = false
  /// They scan, have snapshots kept and read them.
  var readsThePast = true
  /// Half of them send writes again, by idempotency keys.
  var hasIdempotencyKeys: Bool

  // Nodes
  /// A turn applies one command, and entries have several: a checkpoint begins in the middle of one.
  var appliesSlowly: Bool
  /// A table has one entry under way at a time, or few: commands wait in front of the log.
  var hasNarrowWindow: Bool
  /// Who comes back is fed a few entries at a time, and replays its own log slowly, however little it lacks.
  var catchesUpSlowly: Bool
  /// Each row of a batch is staged as a part of its own.
  var stagesBatches: Bool
  /// Turns are long, and entries hold several commands.
  var isBusy: Bool
  var turnMicrosecondsMax: UInt64 { isBusy || appliesSlowly ? 4000 : 60 }
  /// Nodes that were away for a while find that the log has lost what they lack.
  var isLogShort: Bool
  /// A start leaves most of its log on disk.
  var startsOnPartOfTheLog: Bool
  /// In thousandths of all page accesses.
  var missChance: UInt64
  var checkpointLogBytes: UInt64
  var logBytesMax: UInt64 = 32 << 20
  var pagesMax: UInt32 = 2048
  var requestsMax = 16_384
  /// None; or so short that much is dropped, or so long that much is there.
  var historyRetention: Nanoseconds
  /// Shorter than a run only where no request can be held up for as long.
  var idempotencyTime = Nanoseconds.seconds(3600)
  /// One machine's memory changes what it is sent.
  var hasBadMemory = false

  /// One of them does as the Swift client does.
  func routesItself(_ client: Int) -> Bool { hasIdempotencyKeys && client == 3 }
  func isPacer(_ client: Int) -> Bool { hasPacer && client == 0 }
  func isRestless(_ client: Int) -> Bool { isSteady || isPacer(client) }

  init(_ options: SimulationOptions) {
    let seed = options.seed
    founders = seed % 5 == 4 ? 5 : 3
    hasChurn = seed % 5 == 0 || seed % 5 == 3
    hasLeases = seed % 13 != 12
    hasPlacement = (options.placement ?? (seed % 17 % 2 == 1)) && !options.killsLeaders && options.scenario == nil
    hasLabels = hasPlacement && seed % 31 < 8
    stagesBatches = hasPlacement && seed % 41 % 2 == 0
    autoSplits = seed % 19 < 6
    tablesMax = seed % 25 == 7 ? 300 : seed % 3 == 2 ? 5 : 0
    hasIdempotencyKeys = seed % 11 < 5
    hasLulls = seed % 4 == 2
    appliesSlowly = seed % 7 == 3
    hasNarrowWindow = seed % 37 % 4 == 1
    catchesUpSlowly = seed % 43 % 3 == 1
    isBusy = seed % 3 == 1
    isLogShort = seed % 3 == 1
    startsOnPartOfTheLog = seed % 3 == 0
    missChance = seed % 4 == 0 ? 0 : 20 + seed % 7 * 20
    checkpointLogBytes = seed % 5 == 2 || appliesSlowly ? 16 << 10 : 192 << 10
    historyRetention = .seconds([2, 0, 10, 60][Int(seed % 4)])
    // Shards that keep older versions are not merged.
    if hasPlacement, seed % 23 % 2 == 0 { (readsThePast, historyRetention) = (false, .zero) }
    if hasPlacement, seed % 29 < 8 { keys = 150 }
    if options.killsLeaders { (hasChurn, tablesMax, hasLulls, isSteady) = (false, 0, false, true) }
    guard let scenario = options.scenario else { return }
    (founders, hasChurn, hasMishaps, tablesMax) = (3, false, false, 0)
    if scenario.outageMax != nil { (hasLulls, isLogShort, hasPacer) = (false, false, true) }
    scenario.traits(&self)
  }
}
