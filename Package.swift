// swift-tools-version: 6.3
import PackageDescription

/// The Debian package's build sets this variable to `allowed`. A release must still build after a library has deprecated a call.
let warnings: [SwiftSetting] =
  switch Context.environment["KVNODE_WARNINGS"] ?? "errors" {
  case "errors": [.treatAllWarnings(as: .error)]
  case "allowed": []
  case let other: fatalError("KVNODE_WARNINGS=\(other): expected 'errors' or 'allowed'")
  }

let strict = [.swiftLanguageMode(.v6)] + warnings

/// For all but KVLinux, which has the only unsafe code.
let safe = strict + [.strictMemorySafety()]

let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let collections = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")

let programs: [Target] = [
  .systemLibrary(name: "CXXHash", pkgConfig: "libxxhash", providers: [.apt(["libxxhash-dev"])]),
  .systemLibrary(name: "CMD", pkgConfig: "libmd", providers: [.apt(["libmd-dev"])]),
  .systemLibrary(name: "CCrypto", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
  .systemLibrary(name: "CISAL", pkgConfig: "libisal", providers: [.apt(["libisal-dev"])]),
  .systemLibrary(name: "CZstd", pkgConfig: "libzstd", providers: [.apt(["libzstd-dev"])]),
  .systemLibrary(name: "CLMDB", pkgConfig: "lmdb", providers: [.apt(["liblmdb-dev"])]),
  .systemLibrary(name: "CExpat", pkgConfig: "expat", providers: [.apt(["libexpat1-dev"])]),
  .systemLibrary(name: "CSystemd", pkgConfig: "libsystemd", providers: [.apt(["libsystemd-dev"])]),
  .target(name: "CLinux", cSettings: [.define("_FORTIFY_SOURCE", to: "2", .when(configuration: .release))]),
  .target(name: "KVHTTP", swiftSettings: safe),
  .target(name: "KVCore", dependencies: ["KVHTTP"], swiftSettings: safe),
  .target(name: "KVDialect", dependencies: ["KVCore", "KVHTTP"], swiftSettings: safe),
  .target(name: "KVPage", dependencies: ["KVHTTP"], resources: [.embedInCode("Files")], swiftSettings: safe),
  .target(name: "KVS3", dependencies: ["KVCore", "KVHTTP"], swiftSettings: safe),
  .target(name: "KVFollow", dependencies: ["KVS3", "KVCore", "KVHTTP"], swiftSettings: safe),
  .target(name: "KVCluster", dependencies: ["KVCore", "KVHTTP"], swiftSettings: safe),
  .target(
    name: "KVLinux",
    dependencies: [
      "KVCore", "KVHTTP", "CLinux", "CXXHash", "CMD", "CCrypto", "CISAL", "CZstd", "CLMDB", "CExpat", "CSystemd",
      collections, heap,
    ],
    swiftSettings: strict),
  .target(name: "KVWire", dependencies: ["KVLinux", "KVCore", "KVHTTP"], swiftSettings: safe),
  .target(
    name: "KVStore", dependencies: ["KVCluster", "KVLinux", "KVCore", "KVHTTP"], swiftSettings: safe),
  .target(
    name: "KVReplica",
    dependencies: ["KVStore", "KVWire", "KVCluster", "KVDialect", "KVLinux", "KVCore", "KVHTTP", logging],
    swiftSettings: safe),
  .target(
    name: "KVServer",
    dependencies: [
      "KVReplica", "KVStore", "KVWire", "KVCluster", "KVPage", "KVS3", "KVDialect", "KVLinux", "KVCore", "KVHTTP",
      logging,
    ],
    swiftSettings: safe),
  .executableTarget(
    name: "kvnode", dependencies: ["KVServer", "KVReplica", "KVStore", "KVCluster", "KVLinux", "KVCore", logging],
    swiftSettings: safe),
  .executableTarget(
    name: "kvctl",
    dependencies: [
      "KVFollow", "KVS3", "KVStore", "KVWire", "KVCluster", "KVDialect", "KVLinux", "KVCore", "KVHTTP", arguments,
    ],
    swiftSettings: safe),
]

let simulations: [Target] = [
  .target(name: "SimulationSupport", path: "Tests/SimulationSupport", swiftSettings: safe),
  .executableTarget(
    name: "simulate", dependencies: ["SimulationSupport", "KVCluster", "KVCore", heap], path: "Tests/Simulation",
    swiftSettings: safe),
  .target(name: "SimulatedSystem", path: "Tests/SimulatedSystem"),
  .executableTarget(
    name: "simulate-nodes",
    dependencies: [
      "SimulationSupport", "SimulatedSystem", "KVServer", "KVReplica", "KVStore", "KVWire", "KVLinux", "KVCore",
      "KVHTTP", "KVCluster", "KVFollow", "KVS3", logging,
    ],
    path: "Tests/NodeSimulation", swiftSettings: safe),
]

let tests: [Target] = [
  .target(
    name: "TestSupport", dependencies: ["KVStore", "KVWire", "KVLinux", "KVCore", "KVHTTP"], path: "Tests/Support",
    resources: [.copy("Vectors")], swiftSettings: strict),
  .testTarget(name: "SimulationSupportTests", dependencies: ["SimulationSupport"], swiftSettings: strict),
  .testTarget(name: "KVHTTPTests", dependencies: ["KVHTTP", "TestSupport"], swiftSettings: strict),
  .testTarget(name: "KVCoreTests", dependencies: ["KVCore", "KVHTTP", "TestSupport"], swiftSettings: strict),
  .testTarget(
    name: "KVDialectTests", dependencies: ["KVDialect", "KVCore", "KVHTTP", "TestSupport"], swiftSettings: strict),
  .testTarget(
    name: "KVS3Tests", dependencies: ["KVS3", "KVLinux", "KVCore", "KVHTTP", "TestSupport"], swiftSettings: strict),
  .testTarget(
    name: "KVFollowTests", dependencies: ["KVFollow", "KVS3", "KVLinux", "KVCore", "KVHTTP", "TestSupport"],
    swiftSettings: strict),
  .testTarget(
    name: "KVClusterTests", dependencies: ["KVCluster", "KVLinux", "KVCore", "KVHTTP", "TestSupport"],
    swiftSettings: strict),
  .testTarget(
    name: "KVLinuxTests", dependencies: ["KVLinux", "KVCore", "KVHTTP", "TestSupport"], swiftSettings: strict),
  .testTarget(
    name: "KVWireTests", dependencies: ["KVWire", "KVLinux", "KVCore", "KVHTTP", "TestSupport"],
    swiftSettings: strict),
  .testTarget(
    name: "KVStoreTests",
    dependencies: ["KVStore", "KVCluster", "KVLinux", "KVCore", "KVHTTP", "TestSupport"],
    swiftSettings: strict),
  .testTarget(
    name: "KVReplicaTests",
    dependencies: [
      "KVReplica", "KVStore", "KVWire", "KVCluster", "KVDialect", "KVLinux", "KVCore", "KVHTTP", "TestSupport",
    ],
    swiftSettings: strict),
  .testTarget(
    name: "KVServerTests",
    dependencies: [
      "KVServer", "KVReplica", "KVStore", "KVWire", "KVCluster", "KVDialect", "KVPage", "KVS3", "KVLinux", "KVCore",
      "KVHTTP", "TestSupport",
    ],
    swiftSettings: strict),
  .testTarget(
    name: "KVCtlTests", dependencies: ["kvctl", "KVDialect", "KVLinux", "KVCore", "KVHTTP", "TestSupport"],
    swiftSettings: strict),
  .testTarget(name: "KVNodeTests", dependencies: ["kvnode", "KVCore", "KVLinux", logging], swiftSettings: strict),
]

/// `swift build` builds either one product or all targets. To compile several products in parallel and nothing else, the Debian
/// package's build narrows down the targets with this variable.
let targets =
  switch Context.environment["KVNODE_TARGETS"] ?? "all" {
  case "programs": programs
  case "programs,simulations": programs + simulations
  case "all": programs + simulations + tests
  case let other: fatalError("KVNODE_TARGETS=\(other): expected 'programs', 'programs,simulations' or 'all'")
  }

let package = Package(
  name: "kvnode",
  products: [
    .executable(name: "kvnode", targets: ["kvnode"]),
    .executable(name: "kvctl", targets: ["kvctl"]),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
  ],
  targets: targets
)
