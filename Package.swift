// swift-tools-version: 6.3
import PackageDescription

/// FILESTORE_FUZZ, which Tests/Fuzz/run sets, reduces the package to the fuzzers and the code under test, with coverage
/// instrumentation.
let isFuzzing = Context.environment["FILESTORE_FUZZ"] != nil
/// FILESTORE_THREADS reduces the package to the targets that start threads, and their tests. Pure targets start none.
let hasThreadsOnly = Context.environment["FILESTORE_THREADS"] != nil

/// FILESTORE_OPTIMIZED optimizes our libraries in debug builds and keeps their assertions. Tests under the address
/// sanitizer would otherwise take five times as long.
let isOptimized = Context.environment["FILESTORE_OPTIMIZED"] != nil

/// FILESTORE_TEST_TARGETS, which Tests/unit sets, lists the test targets to build, separated by spaces. SwiftPM links all
/// test targets into one program, so leaving out the others is the only way not to compile them.
let selectedTests = Context.environment["FILESTORE_TEST_TARGETS"]?.split(separator: " ").map(String.init)

let strict: [SwiftSetting] =
  [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .treatAllWarnings(as: .error),
  ] + (isFuzzing ? [.unsafeFlags(["-sanitize=fuzzer,address", "-enable-testing"])] : [])

let optimized: [SwiftSetting] =
  isOptimized ? [.unsafeFlags(["-O", "-assert-config", "Debug"], .when(configuration: .debug))] : []

/// Returns a library target in Swift 6 mode with warnings as errors. The dependency lists enforce the layering
/// (Docs/Architecture.md).
func target(
  _ name: String, _ dependencies: [Target.Dependency], _ more: [SwiftSetting] = [], path: String? = nil
) -> Target {
  .target(name: name, dependencies: dependencies, path: path, swiftSettings: strict + more + optimized)
}

/// Settings for targets on the request path that other packages cannot depend on. Run-time exclusivity checks are off
/// in release builds, and stay on in debug builds, tests and sanitizer runs (Docs/Decisions/0006).
let hot: [SwiftSetting] = [.unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release))]

func program(
  _ name: String, _ dependencies: [Target.Dependency], path: String? = nil, exclude: [String] = []
) -> Target {
  .executableTarget(name: name, dependencies: dependencies, path: path, exclude: exclude, swiftSettings: strict)
}

func tests(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
  .testTarget(name: name, dependencies: dependencies, swiftSettings: strict)
}

let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let yams = Target.Dependency.product(name: "Yams", package: "Yams")

let package = Package(
  name: "FileStore",
  products: [.library(name: "FileStoreClient", targets: ["FileStoreClient"])],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
    .package(url: "https://github.com/apple/swift-collections", exact: "1.6.0"),
    .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
    .package(url: "https://github.com/jpsim/Yams", exact: "6.2.2"),
  ],
  targets: [
    // System libraries and primitives
    .target(name: "CLinux"),
    .systemLibrary(name: "CURing", pkgConfig: "liburing", providers: [.apt(["liburing-dev"])]),
    .systemLibrary(name: "CNuma", pkgConfig: "numa", providers: [.apt(["libnuma-dev"])]),
    .systemLibrary(name: "COpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
    .systemLibrary(name: "CNghttp2", pkgConfig: "libnghttp2", providers: [.apt(["libnghttp2-dev"])]),
    .systemLibrary(name: "CZlib", pkgConfig: "zlib", providers: [.apt(["zlib1g-dev"])]),
    target("Primitives", ["CLinux"]),
    target("Encoding", ["Primitives"]),
    target("Schema", ["Primitives", "Encoding"]),

    // Pure components
    target("Raft", ["Primitives", deque], hot),
    target("Journal", ["Primitives", "Raft", deque], hot),
    target("Store", ["Primitives", "Encoding"]),
    target("Tables", ["Primitives", "Encoding", "Schema", "Store"]),
    target("Placement", ["Primitives", "Raft"]),
    target("Checkers", ["Primitives"]),

    // The node, which composes the pure components
    target("Node", ["Primitives", "Raft", "Journal", "Store", "Tables", "Schema", "Encoding", "Placement", deque, heap], hot),

    // I/O and cryptography
    target("Ring", ["Primitives", "CLinux", "CURing", "CNuma"]),
    target("Transport", ["Primitives", "Encoding", "CLinux", "COpenSSL", "CNghttp2"]),
    target("Sealing", ["Primitives", "Encoding", "COpenSSL"]),

    // Server, client and simulator
    target(
      "Server",
      [
        "Primitives", "Node", "Placement", "Journal", "Store", "Tables", "Schema", "Encoding", "Ring", "Transport", "Sealing", "CZlib", deque,
        yams,
        logging,
      ], hot
    ),
    target("FileStoreClient", ["Primitives", "Encoding", "Schema", "Ring", "Transport"]),
    target("Simulator", ["Primitives", "Node", "Raft", "Journal", "Store", "Tables", "Schema", "Encoding", "Checkers"], hot),

    // Programs
    program("filestored", ["Server", argumentParser]),
    program(
      "fscluster",
      [
        "FileStoreClient", "Node", "Journal", "Raft", "Store", "Tables", "Schema", "Encoding", "Ring", "Transport", "Sealing", "Primitives",
        "CLinux", argumentParser, yams,
      ]),
    program(
      "fsbench",
      [
        "Server", "FileStoreClient", "Node", "Raft", "Journal", "Store", "Tables", "Schema", "Encoding", "Ring", "Transport", "Primitives",
        argumentParser,
      ]),
    program("simulate", ["Simulator", argumentParser]),
    program(
      "ChaosTests", ["FileStoreClient", "Checkers", "Primitives", "CLinux", argumentParser], path: "ChaosTests",
      exclude: ["run"]),
    // Sees only the public API, like an application in another package.
    .executableTarget(
      name: "bank", dependencies: ["FileStoreClient"], path: "Docs/examples/bank", packageAccess: false,
      swiftSettings: strict),
    .target(name: "BudgetMeter", path: "Tests/Budgets/Meter"),
    program(
      "budgets",
      [
        "Server", "Node", "Raft", "Journal", "Store", "Tables", "Schema", "Encoding", "Ring", "Transport", "Primitives", "CLinux",
        "BudgetMeter", argumentParser, logging,
      ], path: "Tests/Budgets/Program"),

    // Tests
    target("TestScale", [], path: "Tests/TestScale"),
    target(
      "TestNodes",
      ["Server", "FileStoreClient", "Node", "Raft", "Journal", "Store", "Ring", "Transport", "Encoding", "Primitives", logging],
      path: "Tests/TestNodes"),
    tests("PrimitivesTests", ["Primitives"]),
    .testTarget(
      name: "RaftTests", dependencies: ["Raft", "Primitives", "TestScale"], exclude: ["Scripts"], swiftSettings: strict),
    tests("JournalTests", ["Journal", "Raft", "Primitives", "TestScale"]),
    tests("StoreTests", ["Store", "Primitives", "TestScale"]),
    tests("TablesTests", ["Tables", "Schema", "Encoding", "Store", "Primitives", "TestScale"]),
    tests("PlacementTests", ["Placement", "Raft", "Primitives"]),
    tests("CheckersTests", ["Checkers", "Primitives"]),
    tests("NodeTests", ["Node", "Raft", "Journal", "Store", "Tables", "Schema", "Encoding", "Placement", "Primitives", "TestScale"]),
    tests("RingTests", ["Ring", "Primitives"]),
    tests("TransportTests", ["Transport", "Encoding", "Primitives"]),
    tests("SealingTests", ["Sealing", "Primitives"]),
    tests(
      "ServerTests",
      [
        "Server", "Node", "Journal", "Store", "Tables", "Schema", "Encoding", "Transport", "Sealing", "Primitives", "Ring", "FileStoreClient",
        "TestNodes", "TestScale",
      ]),
    tests("FileStoreClientTests", ["FileStoreClient", "Ring", "Transport", "Primitives", "TestNodes"]),
    tests("fsclusterTests", ["fscluster", "Server", "FileStoreClient", "Transport", "Primitives", "TestNodes"]),
    tests(
      "fsbenchTests",
      ["fsbench", "Server", "FileStoreClient", "Ring", "Transport", "Primitives", "TestNodes", "TestScale"]),
    tests("SimulatorTests", ["Simulator", "Checkers", "Primitives"]),
  ]
)

if let selectedTests {
  package.targets.removeAll { $0.type == .test && !selectedTests.contains($0.name) }
}
if hasThreadsOnly {
  let others = [
    "Checkers", "Simulator", "fsbench", "simulate", "ChaosTests", "BudgetMeter", "budgets", "PrimitivesTests",
    "RaftTests", "JournalTests", "StoreTests", "TablesTests", "CheckersTests", "NodeTests", "SealingTests",
    "fsbenchTests", "SimulatorTests", "PlacementTests", "bank",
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
    // Only fscluster's parsers, without the rest of the program.
    .target(
      name: "fscluster", dependencies: ["Tables", "Schema", "Encoding", "Primitives"],
      sources: ["Import/Parsing", "Import/TableShape.swift", "Shared/CommandError.swift"],
      swiftSettings: strict),
    .executableTarget(
      name: "Fuzz",
      dependencies: [
        "CFuzzer", "fscluster", "Server", "Node", "Journal", "Raft", "Store", "Tables", "Schema", "Encoding", "Transport", "Primitives",
      ],
      path: "Tests/Fuzz", exclude: ["CFuzzer", "Regressions", "Seeds", "run"], swiftSettings: strict,
      linkerSettings: [.unsafeFlags(["-sanitize=address"])]),
  ]
}
