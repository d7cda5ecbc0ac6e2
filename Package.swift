// swift-tools-version: 6.3
import PackageDescription

/// FILESTORE_FUZZ, which Tests/Fuzz/run sets, reduces the package to the fuzzers and the code under test, with coverage
/// instrumentation.
let isFuzzing = Context.environment["FILESTORE_FUZZ"] != nil
/// FILESTORE_THREADS reduces the package to the targets that start threads, and their tests. Pure targets start none.
/// It also defines THREAD_SANITIZER.
let hasThreadsOnly = Context.environment["FILESTORE_THREADS"] != nil

/// FILESTORE_OPTIMIZED optimizes the targets in `busyInTests` in debug builds, and keeps their assertions. Tests under the
/// address sanitizer would otherwise take five times as long.
let isOptimized = Context.environment["FILESTORE_OPTIMIZED"] != nil

/// FILESTORE_TEST_TARGETS lists the test targets to build, separated by spaces. SwiftPM links all
/// test targets into one program, so leaving out the others is the only way not to compile them.
let selectedTests = Context.environment["FILESTORE_TEST_TARGETS"]?.split(separator: " ").map(String.init)

/// FILESTORE_PROGRAMS, which Cluster/build sets, lists the programs to build, separated by spaces. `swift build --product`
/// takes only one, and building them one after another leaves cores idle.
let selectedPrograms = Context.environment["FILESTORE_PROGRAMS"]?.split(separator: " ").map(String.init)

/// Cluster/build sets one of these for profile-guided optimization (Docs/Decisions/0376). FILESTORE_PROFILE is the path of the profile
/// to use, and FILESTORE_INSTRUMENTED makes `filestored` record one.
let profile = Context.environment["FILESTORE_PROFILE"]
let isInstrumented = Context.environment["FILESTORE_INSTRUMENTED"] != nil

let strict: [SwiftSetting] =
  [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .treatAllWarnings(as: .error),
  ] + (isFuzzing ? [.unsafeFlags(["-sanitize=fuzzer,address", "-enable-testing"])] : [])
  + (hasThreadsOnly ? [.define("THREAD_SANITIZER")] : [])

/// The node, the simulator and the libraries below them. Optimizing the others too more than doubles the build time.
let busyInTests: Set = [
  "FSPrimitives", "FSEncoding", "FSSchema", "FSRaft", "FSJournal", "FSStore", "FSVectors", "FSTables", "FSPlacement",
  "FSCheckers", "FSLane", "FSControl", "FSStreams", "FSNode", "FSSimulator", "FSRing", "FSVolume", "FSTransport",
  "FSSealing",
]

func optimized(_ name: String) -> [SwiftSetting] {
  guard isOptimized, busyInTests.contains(name) else { return [] }
  return [.unsafeFlags(["-O", "-assert-config", "Debug"], .when(configuration: .debug))]
}

/// The folders of Sources and their modules, apart from the modules `FSSQL...` in SQL and the shims `FSC...` in C.
let layers = [
  "Base": ["Primitives", "Encoding", "Schema", "YAML"],
  "Core": ["Raft", "Journal", "Store", "Vectors", "Tables", "API", "Placement", "Lane", "Control", "Streams", "Node"],
  "SQL": ["PGWire"],
  "IO": ["Ring", "Fiber", "Volume", "Transport", "Sealing"],
  "Server": ["Server", "ServerSQL", "Findings"],
  "Clients": ["FileStoreClient", "PGClient"],
  "Tools": ["Admin", "Backup", "Import", "Inspect", "Migration"],
  "Programs": ["filestored", "fscluster"],
  "Testing": ["Simulator", "Checkers", "simulate", "fsbench"],
]

/// Library modules have the prefix `FS`, because target names must be unique across an application's whole package
/// graph. Their folders do not.
func folder(_ module: String) -> String {
  let name = String(module.dropFirst(module.hasPrefix("FS") ? 2 : 0))
  if let layer = layers.first(where: { $0.value.contains(name) }) { return "Sources/\(layer.key)/\(name)" }
  if name == "SQL" { return "Sources/SQL/Engine" }
  for layer in ["SQL", "C"] where name.hasPrefix(layer) { return "Sources/\(layer)/\(name.dropFirst(layer.count))" }
  fatalError("add the module \(module) to `layers`")
}

/// A C library from the system, found with pkg-config.
func systemLibrary(_ name: String, pkgConfig: String, debian: String) -> Target {
  .systemLibrary(name: name, path: folder(name), pkgConfig: pkgConfig, providers: [.apt([debian])])
}

/// Returns a library target in Swift 6 mode with warnings as errors. The dependency lists enforce the layering
/// (Docs/Internals/Architecture.md).
func target(
  _ name: String, _ dependencies: [Target.Dependency], _ more: [SwiftSetting] = [], path: String? = nil
) -> Target {
  .target(
    name: name, dependencies: dependencies, path: path ?? folder(name), swiftSettings: strict + more + optimized(name))
}

/// Settings for targets on the request path that other packages cannot depend on. Run-time exclusivity checks are off
/// in release builds, and stay on in debug builds, tests and sanitizer runs (Docs/Decisions/0006).
let hot: [SwiftSetting] = [.unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release))]

/// Returns a module of SQL. It may import the given modules, and everything below them.
func sql(_ name: String, _ dependencies: [Target.Dependency], _ more: [SwiftSetting] = []) -> Target {
  target(name, dependencies, hot + more)
}

/// Settings for targets off the request path, which are optimized for size (Docs/Decisions/0086).
let cold: [SwiftSetting] = [.unsafeFlags(["-Osize"], .when(configuration: .release))]

/// Settings for a program that leaves its work on rows and bytes to libraries. It compiles in a third of the time.
let unoptimized: [SwiftSetting] = [
  .unsafeFlags(
    ["-Onone", "-assert-config", "Release", "-no-emit-module-separately-wmo"], .when(configuration: .release))
]

func program(
  _ name: String, _ dependencies: [Target.Dependency], _ more: [SwiftSetting] = [], path: String? = nil,
  exclude: [String] = []
) -> Target {
  .executableTarget(
    name: name, dependencies: dependencies, path: path ?? folder(name), exclude: exclude, swiftSettings: strict + more)
}

func tests(_ name: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target {
  .testTarget(
    name: name, dependencies: dependencies, path: "Tests/Unit/\(name)", exclude: exclude, swiftSettings: strict)
}

/// Returns the names of the targets of this package that `target` lists as dependencies.
func directDependencies(of target: Target) -> [String] {
  target.dependencies.compactMap { if case .byNameItem(let name, _) = $0 { name } else { nil } }
}

/// Returns `names`, and the names of the targets that they depend on directly or indirectly.
func transitiveClosure(of names: [String], in targets: [Target]) -> Set<String> {
  var found: Set<String> = []
  var pending = names
  while let name = pending.popLast() {
    guard found.insert(name).inserted else { continue }
    guard let target = targets.first(where: { $0.name == name }) else { fatalError("no target is named \(name)") }
    pending += directDependencies(of: target)
  }
  return found
}

let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let histogram = Target.Dependency.product(name: "Histogram", package: "hdrhistogram-swift")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")

/// Where Cluster/lib/libpg-query provides the parser.
let parser = Context.packageDirectory + "/.build/libpg-query"

/// The modules that a program needs in order to create an `SQLEngine` and its services.
let sqlEngine: [Target.Dependency] = [
  "FSSQL", "FSSQLDefinitions", "FSSQLDecoding", "FSSQLProcedural", "FSSQLSystemCatalog",
]

let package = Package(
  name: "FileStore",
  products: [.library(name: "FileStoreClient", targets: ["FileStoreClient"])],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
    .package(url: "https://github.com/apple/swift-collections", exact: "1.6.0"),
    .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
    .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", exact: "0.2.0"),
  ],
  targets: [
    // System libraries and primitives
    .target(name: "FSCLinux", path: folder("FSCLinux")),
    .target(name: "FSCAllocation", path: folder("FSCAllocation")),
    .target(name: "FSCProfiler", path: folder("FSCProfiler")),
    .target(name: "FSCSIMD", path: folder("FSCSIMD")),
    .target(
      name: "FSCFiber", path: folder("FSCFiber"),
      linkerSettings: [.linkedLibrary(":libboost_context.a"), .unsafeFlags(["-Xlinker", "--wrap=swift_once"])]),
    .target(
      name: "FSCICU", path: folder("FSCICU"), linkerSettings: [.linkedLibrary("icui18n"), .linkedLibrary("icuuc")]),
    systemLibrary("FSCURing", pkgConfig: "liburing", debian: "liburing-dev"),
    .systemLibrary(name: "FSCNuma", path: folder("FSCNuma")),
    systemLibrary("FSCOpenSSL", pkgConfig: "openssl", debian: "libssl-dev"),
    .target(name: "FSCOpenSSLSetup", dependencies: ["FSCOpenSSL"], path: folder("FSCOpenSSLSetup")),
    systemLibrary("FSCNghttp2", pkgConfig: "libnghttp2", debian: "libnghttp2-dev"),
    systemLibrary("FSCZlib", pkgConfig: "zlib", debian: "zlib1g-dev"),
    systemLibrary("FSCZstd", pkgConfig: "libzstd", debian: "libzstd-dev"),
    systemLibrary("FSCCurl", pkgConfig: "libcurl", debian: "libcurl4-openssl-dev"),
    systemLibrary("FSCPCRE2", pkgConfig: "libpcre2-8", debian: "libpcre2-dev"),
    systemLibrary("FSCBlkid", pkgConfig: "blkid", debian: "libblkid-dev"),
    systemLibrary("FSCYaml", pkgConfig: "yaml-0.1", debian: "libyaml-dev"),
    systemLibrary("FSCExpat", pkgConfig: "expat", debian: "libexpat1-dev"),
    systemLibrary("FSCCrypt", pkgConfig: "libcrypt", debian: "libcrypt-dev"),
    systemLibrary("FSCLibpq", pkgConfig: "libpq", debian: "libpq-dev"),
    .systemLibrary(name: "FSCStemmer", path: folder("FSCStemmer")),
    .target(
      name: "FSCPgQuery", path: folder("FSCPgQuery"), cSettings: [.unsafeFlags(["-I\(parser)/include"])],
      linkerSettings: [
        .linkedLibrary(":libpg_query-17.a"),
        .unsafeFlags(["get_packed_size", "pack"].flatMap { ["-Xlinker", "--wrap=pg_query__parse_result__\($0)"] }),
      ]),
    target("FSPrimitives", ["FSCLinux"]),
    target("FSEncoding", []),
    target("FSYAML", ["FSCYaml"]),
    target("FSPGClient", ["FSCLibpq"]),
    target("FSSchema", ["FSPrimitives", "FSEncoding"]),

    // Pure components
    target("FSRaft", ["FSPrimitives", "FSEncoding", deque], hot),
    target("FSJournal", ["FSPrimitives", "FSEncoding", "FSRaft", deque], hot),
    target("FSStore", ["FSPrimitives", "FSEncoding"], hot),
    target("FSVectors", ["FSCSIMD"], hot),
    target("FSTables", ["FSPrimitives", "FSEncoding", "FSSchema", "FSStore", "FSVectors"], hot),
    target("FSAPI", ["FSPrimitives", "FSEncoding", "FSSchema", "FSRaft", "FSTables"], hot),
    target("FSPlacement", ["FSPrimitives", "FSRaft"]),
    target("FSCheckers", ["FSPrimitives"]),

    // The node, which composes the pure components (Docs/Decisions/0304)
    target(
      "FSLane",
      [
        "FSAPI", "FSPrimitives", "FSRaft", "FSJournal", "FSStore", "FSTables", "FSSchema", "FSEncoding", "FSPlacement",
        deque,
        heap,
      ], hot),
    target("FSControl", ["FSLane", deque], hot),
    target("FSStreams", ["FSLane", deque], hot),
    target("FSNode", ["FSLane", "FSControl", "FSStreams", deque], hot),

    // SQL, which is a client of the node. Sources/SQL/Engine/SQL.swift has a map.
    sql("FSSQLTypes", ["FSEncoding", "FSVectors", "FSCFiber", "FSCICU"]),
    sql("FSSQLSyntax", ["FSSQLTypes", "FSCPgQuery"]),
    sql("FSSQLFunctions", ["FSSQLTypes", "FSCPCRE2", "FSCOpenSSL", "FSCStemmer", "FSCCrypt"]),
    target("FSSQLBuiltins", [], cold),
    sql("FSSQLCatalog", ["FSSQLBuiltins", "FSSQLSyntax", "FSTables", "FSCOpenSSL"]),
    sql("FSSQLPlanner", ["FSSQLFunctions", "FSSQLCatalog"]),
    sql("FSSQLOptimizer", ["FSSQLPlanner"]),
    sql("FSSQLStorage", ["FSSQLFunctions", "FSSQLCatalog", "FSAPI", "FSCOpenSSL", "FSCZstd"]),
    sql("FSSQLExecutor", ["FSSQLStorage", "FSSQLPlanner"]),
    sql("FSSQLSession", ["FSSQLExecutor", "FSSQLOptimizer", "FSCPgQuery"]),
    sql("FSSQLDefinitions", ["FSSQLSession"], cold),
    sql("FSSQLDecoding", ["FSSQLSession"]),
    sql("FSSQLSystemCatalog", ["FSSQLSession"], cold),
    sql("FSSQLProcedural", ["FSSQLSession"]),
    sql("FSSQL", ["FSSQLSession"]),
    sql("FSSQLSubscriber", ["FSSQLSession", "FSPGClient"]),
    sql("FSPGWire", ["FSSQLSession"]),

    // I/O and cryptography
    target("FSRing", ["FSPrimitives", "FSCLinux", "FSCURing", "FSCNuma"]),
    target("FSFiber", ["FSPrimitives", "FSRing", "FSCFiber"], hot),
    target("FSVolume", ["FSPrimitives", "FSEncoding", "FSRing", "FSCLinux"]),
    target("FSTransport", ["FSPrimitives", "FSEncoding", "FSCLinux", "FSCOpenSSL", "FSCOpenSSLSetup", "FSCNghttp2"]),
    target("FSSealing", ["FSPrimitives", "FSEncoding", "FSCOpenSSL"]),

    // Server, client and simulator
    target("FSFindings", [], cold),
    .target(name: "FSCConsole", path: "Sources/Console", exclude: ["Static"]),
    target(
      "FSServer",
      [
        "FSPrimitives", "FSNode", "FSAPI", "FSPlacement", "FSJournal", "FSStore", "FSTables", "FSSchema", "FSEncoding",
        "FSRing", "FSTransport", "FSSealing", "FileStoreClient", "FSSQLStorage", "FSCZlib", "FSCZstd", "FSCConsole",
        "FSCCurl", "FSCProfiler", "FSVolume", "FSYAML", "FSFindings", deque, heap, logging,
      ], hot),
    target("FSServerSQL", ["FSServer", "FSPGWire", "FSSQLSubscriber", "FSFiber", deque, logging] + sqlEngine, hot),
    target("FileStoreClient", ["FSPrimitives", "FSEncoding", "FSSchema", "FSRing", "FSTransport"]),
    target(
      "FSSimulator",
      [
        "FSPrimitives", "FSNode", "FSAPI", "FSRaft", "FSJournal", "FSStore", "FSTables", "FSSchema", "FSEncoding",
        "FSCheckers", "FSRing", "FSFiber",
      ] + sqlEngine,
      hot),

    // The libraries of fscluster
    target("FSAdmin", ["FileStoreClient", "FSEncoding", "FSSchema", "FSTables", "FSYAML"]),
    target(
      "FSBackup",
      [
        "FSAdmin", "FileStoreClient", "FSPrimitives", "FSEncoding", "FSSchema", "FSTables", "FSRing", "FSSealing",
        "FSAPI", "FSCZstd", "FSCCurl", "FSCExpat",
      ], cold),
    target("FSImport", ["FSAdmin", "FileStoreClient", "FSPrimitives", "FSEncoding", "FSSchema", "FSTables"]),
    target("FSMigration", ["FSAdmin", "FSPGClient"], cold),
    target(
      "FSInspect",
      [
        "FSAdmin", "FSNode", "FSJournal", "FSRaft", "FSStore", "FSTables", "FSSchema", "FSEncoding", "FSPrimitives",
        "FSRing", "FSSealing", "FSVolume", "FSCLinux",
      ], cold),

    // Programs
    program("filestored", ["FSServerSQL", "FSCAllocation", argumentParser]),
    program(
      "fscluster",
      [
        "FSAdmin", "FSBackup", "FSImport", "FSInspect", "FileStoreClient", "FSRaft", "FSTables", "FSSchema",
        "FSEncoding",
        "FSRing", "FSTransport", "FSSealing", "FSPrimitives", "FSVolume", "FSYAML", "FSCBlkid", "FSCLinux", "FSCZlib",
        "FSCOpenSSL", "FSAPI", "FSFindings", "FSMigration", "FSPGClient", argumentParser,
      ], unoptimized),
    program(
      "fsbench",
      [
        "FSServer", "FileStoreClient", "FSNode", "FSAPI", "FSRaft", "FSJournal", "FSStore", "FSTables", "FSSchema",
        "FSEncoding",
        "FSRing", "FSTransport", "FSPrimitives", "FSVolume",
        histogram, argumentParser,
      ]),
    program("simulate", ["FSSimulator", "FSCheckers", argumentParser]),
    program(
      "ChaosTests", ["FileStoreClient", "FSCheckers", "FSPrimitives", "FSCLinux", argumentParser], cold,
      path: "ChaosTests",
      exclude: ["run"]),
    // Sees only the public API, like an application in another package.
    .executableTarget(
      name: "bank", dependencies: ["FileStoreClient"], path: "Docs/examples/bank", packageAccess: false,
      swiftSettings: strict),
    .target(name: "BudgetMeter", path: "Tests/Budgets/Meter"),
    program(
      "budgets",
      [
        "FSServer", "FSNode", "FSAPI", "FSRaft", "FSJournal", "FSStore", "FSTables", "FSSchema", "FSEncoding", "FSRing",
        "FSTransport", "FSPrimitives", "FSCLinux", "FSSQL", "FSFiber",
        "FSServerSQL", "BudgetMeter", argumentParser, logging,
      ], path: "Tests/Budgets/Program"),

    // Tests
    target("TestScale", [], path: "Tests/Unit/Support/TestScale"),
    target(
      "TestSQL", ["FSPGWire", "FSAPI", "FSEncoding", "FSSchema", "FSTables", "FSPrimitives"] + sqlEngine,
      path: "Tests/Unit/Support/TestSQL"),
    target(
      "TestNodes",
      [
        "FSServer", "FileStoreClient", "FSNode", "FSAPI", "FSRaft", "FSJournal", "FSStore", "FSRing", "FSTransport",
        "FSEncoding", "FSPrimitives", "FSServerSQL", "FSTables", logging,
      ],
      path: "Tests/Unit/Support/TestNodes"),
    tests("PrimitivesTests", ["FSPrimitives", "FSEncoding"]),
    tests("YAMLTests", ["FSYAML"]),
    tests("RaftTests", ["FSRaft", "FSPrimitives", "TestScale"], exclude: ["Scripts"]),
    tests("JournalTests", ["FSJournal", "FSRaft", "FSPrimitives", "TestScale"]),
    tests("StoreTests", ["FSStore", "FSPrimitives", "TestScale"]),
    tests("TablesTests", ["FSTables", "FSSchema", "FSEncoding", "FSStore", "FSPrimitives", "TestScale"]),
    tests("PlacementTests", ["FSPlacement", "FSRaft", "FSPrimitives"]),
    tests("CheckersTests", ["FSCheckers", "FSPrimitives"]),
    tests(
      "NodeTests",
      [
        "FSNode", "FSAPI", "FSRaft", "FSJournal", "FSStore", "FSTables", "FSSchema", "FSEncoding", "FSPlacement",
        "FSPrimitives", "FSServer",
        "TestScale",
      ]),
    tests(
      "SQLTests", ["FSSQL", "FSPGWire", "FSAPI", "FSSchema", "FSTables", "FSEncoding", "FSPrimitives", "TestSQL"],
      exclude: ["Golden", "Plans", "Scripts"]),
    tests("RingTests", ["FSRing", "FSFiber", "FSPrimitives"]),
    tests("VolumeTests", ["FSVolume", "FSRing", "FSPrimitives"]),
    tests("TransportTests", ["FSTransport", "FSEncoding", "FSPrimitives"]),
    tests("SealingTests", ["FSSealing", "FSPrimitives"]),
    tests(
      "ServerTests",
      [
        "FSServer", "FSNode", "FSAPI", "FSJournal", "FSStore", "FSTables", "FSSchema", "FSEncoding", "FSTransport",
        "FSSealing",
        "FSPrimitives", "FSRing", "FSVolume", "FileStoreClient",
        "TestNodes", "TestScale",
      ]),
    tests(
      "FileStoreClientTests", ["FileStoreClient", "FSRing", "FSTables", "FSTransport", "FSPrimitives", "TestNodes"]),
    tests(
      "fsclusterTests",
      [
        "fscluster", "FSAdmin", "FSBackup", "FSImport", "FSInspect", "FSYAML", "FSServer", "FileStoreClient",
        "FSTransport", "FSSealing", "FSSchema", "FSEncoding", "FSFindings",
        "FSPrimitives", "TestNodes",
      ]),
    tests(
      "fsbenchTests",
      ["fsbench", "FSServer", "FileStoreClient", "FSRing", "FSTransport", "FSPrimitives", "TestNodes", "TestScale"]),
    tests("SimulatorTests", ["FSSimulator", "FSCheckers", "FSPrimitives"]),
  ]
)

/// The modules that unit tests import with `@testable`. The tests link to the same optimized code as the programs
/// (Docs/Decisions/0167). A module in this list exports its internal declarations, and takes longer to compile.
let testable: Set = [
  "FSEncoding", "FSSchema", "FSRaft", "FSJournal", "FSStore", "FSTables", "FSAPI", "FSLane", "FSControl", "FSStreams",
  "FSNode", "FSVolume", "FSTransport", "FSSealing", "FSServer", "FileStoreClient", "FSAdmin", "FSBackup", "FSImport",
  "FSInspect", "FSMigration", "FSServerSQL", "FSSimulator", "fscluster", "fsbench", "TestSQL",
]

/// Flags for the tests' own code in a release build. Compiling it takes longer than running it.
let quickToCompile = ["-Onone", "-index-ignore-system-modules", "-no-emit-module-separately-wmo"]

/// Links the Swift runtime and Foundation statically, so that a node needs no toolchain (Docs/Decisions/0007). The option
/// `--static-swift-stdlib` would also change how the modules are compiled, and Swift Testing has no static library.
let staticRuntime: [LinkerSetting] =
  [.unsafeFlags(["-static-stdlib"])]
  + ["CoreFoundation", "_FoundationICU", "_FoundationCShims", "_FoundationCollections", "swiftSynchronization"].map {
    .linkedLibrary($0)
  }

/// Loads the code at a multiple of 2 MiB, so that the kernel can map it with huge pages (Docs/Decisions/0213).
let alignedForHugePages = LinkerSetting.unsafeFlags(["-Xlinker", "-z", "-Xlinker", "max-page-size=0x200000"])

/// Passes the allocations of the static runtime through FSCAllocation (Docs/Decisions/0375).
let cachedAllocations = LinkerSetting.unsafeFlags(
  ["-Xlinker", "--wrap=swift_slowAlloc", "-Xlinker", "--wrap=swift_slowDealloc"])

func llvmOptions(_ options: String...) -> [String] { options.flatMap { ["-Xllvm", "-\($0)"] } }

/// A profile has no values.
let profileFormat = llvmOptions("disable-vp")

/// The counters are mapped to their file, so a node that is killed loses none. That rules out the profiling of values.
let profileGeneration =
  ["-Xfrontend", "-ir-profile-generate"] + profileFormat + llvmOptions("runtime-counter-relocation")

/// A function that has changed since the training is compiled as without a profile. Code that the training has not reached moves out
/// of the way, but is still optimized for speed. The limits for hot and cold code are absolute, because a function that many files
/// share is counted once for each, which distorts LLVM's percentiles.
func profileUse(_ path: String) -> [String] {
  ["-Xfrontend", "-ir-profile-use=\(path)"] + profileFormat
    + llvmOptions(
      "no-pgo-warn-mismatch", "pgso=false", "profile-summary-hot-count=20000", "profile-summary-cold-count=0")
    + llvmOptions("enable-split-machine-functions", "mfs-psi-cutoff=0")
}

if let flags = isInstrumented ? profileGeneration : profile.map(profileUse) {
  let server = transitiveClosure(of: ["filestored"], in: package.targets)
  for target in package.targets where server.contains(target.name) { target.swiftSettings?.append(.unsafeFlags(flags)) }
}

// An application that depends on FileStoreClient selects nothing, and so gets no unsafe flags.
if selectedPrograms != nil || selectedTests != nil {
  for target in package.targets {
    var flags = testable.contains(target.name) ? ["-enable-testing"] : []
    if target.path?.hasPrefix("Tests/Unit/") == true { flags += quickToCompile }
    if !flags.isEmpty { target.swiftSettings?.append(.unsafeFlags(flags, .when(configuration: .release))) }
  }
}
if let selectedTests {
  package.targets.removeAll { $0.type == .test && !selectedTests.contains($0.name) }
}
if let selectedPrograms {
  let needed = transitiveClosure(of: selectedPrograms, in: package.targets)
  package.targets.removeAll { !needed.contains($0.name) }
  package.products.removeAll { !needed.contains($0.name) }
  for target in package.targets where target.type == .executable {
    target.linkerSettings =
      staticRuntime + (target.name == "filestored" ? [alignedForHugePages, cachedAllocations] : [])
    if isInstrumented { target.linkerSettings?.append(.unsafeFlags(["-profile-generate"])) }
  }
}
if hasThreadsOnly {
  let others = [
    "FSCheckers", "FSSimulator", "fsbench", "simulate", "ChaosTests", "BudgetMeter", "budgets", "PrimitivesTests",
    "RaftTests", "JournalTests", "StoreTests", "TablesTests", "CheckersTests", "NodeTests", "SealingTests",
    "fsbenchTests", "SimulatorTests", "PlacementTests", "SQLTests", "YAMLTests", "TestSQL", "bank",
  ]
  package.targets.removeAll { others.contains($0.name) }
}
if isOptimized {
  // No test imports these, and the release build compiles them.
  package.targets.removeAll { ["ChaosTests", "BudgetMeter", "budgets", "bank"].contains($0.name) }
}
if isFuzzing {
  package.targets.removeAll { $0.type == .executable || $0.type == .test }
  package.targets += [
    .systemLibrary(name: "CFuzzer", path: "Tests/Fuzz/CFuzzer"),
    .executableTarget(
      name: "Fuzz",
      dependencies: [
        "CFuzzer", "FSAdmin", "FSImport", "FSServer", "FSNode", "FSAPI", "FSJournal", "FSRaft", "FSStore", "FSTables",
        "FSSchema", "FSEncoding", "FSTransport", "FSPrimitives", "FSSQLTypes", "FSSQLSubscriber", "FSPGWire", "TestSQL",
      ],
      path: "Tests/Fuzz", exclude: ["CFuzzer", "Regressions", "Seeds", "run"], swiftSettings: strict,
      linkerSettings: [.unsafeFlags(["-sanitize=address"])]),
  ]
}

// SwiftPM recompiles a target only when the interface of a direct dependency changes. After a change in an indirect one,
// the target would keep using the old layout of its types (Docs/Decisions/0086).
for target in package.targets {
  let direct = directDependencies(of: target)
  let indirect = transitiveClosure(of: direct, in: package.targets).subtracting(direct)
  target.dependencies += indirect.sorted().map { .byName(name: $0) }
}

// Every module above the parser needs its headers, in order to import the others.
for target in package.targets where directDependencies(of: target).contains("FSCPgQuery") {
  target.swiftSettings?.append(.unsafeFlags(["-Xcc", "-I\(parser)/include"]))
  target.linkerSettings = (target.linkerSettings ?? []) + [.unsafeFlags(["-L\(parser)/lib"])]
}
