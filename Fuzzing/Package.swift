// swift-tools-version: 6.3
import PackageDescription

let strict: [SwiftSetting] = [
  .swiftLanguageMode(.v6),
  .treatAllWarnings(as: .error),
]

/// One executable each: libFuzzer brings the main function. What each tests is told in its source.
let fuzzTargets = [
  "backup-manifest", "chunked-body", "classic-line", "configuration", "credential", "http-request", "http-response",
  "key-path", "peer-text", "s3-body", "s3-form", "s3-request", "s3-session", "tokens-file", "value-attribute",
]

/// Has a fault that can only be found by following coverage into KVCore; `run --control` looks for it.
let controlTarget = "control"

// The parsers are compiled anew, by links to their sources: their objects must be instrumented, and those of the programs
// not.
let package = Package(
  name: "fuzzing",
  targets: [
    .target(name: "KVHTTP", swiftSettings: strict),
    .target(name: "KVCore", dependencies: ["KVHTTP"], swiftSettings: strict),
    .target(name: "KVDialect", dependencies: ["KVCore", "KVHTTP"], swiftSettings: strict),
    .target(name: "KVS3", dependencies: ["KVCore", "KVHTTP"], swiftSettings: strict),
    .target(name: "KVFollow", dependencies: ["KVS3", "KVCore", "KVHTTP"], swiftSettings: strict),
    .target(name: "KVStore", dependencies: ["KVCore", "KVHTTP"], swiftSettings: strict),
    .systemLibrary(name: "CExpat"),
    .systemLibrary(name: "CCrypto"),
    .target(name: "KVLinux", dependencies: ["KVCore", "CCrypto", "CExpat"], swiftSettings: strict),
    .target(name: "FuzzSupport", dependencies: ["KVDialect", "KVCore", "KVHTTP"], swiftSettings: strict),
  ]
    + (fuzzTargets + [controlTarget]).map { name in
      .executableTarget(
        name: name,
        dependencies: ["KVFollow", "KVStore", "KVLinux", "KVS3", "KVDialect", "KVCore", "KVHTTP", "FuzzSupport"],
        swiftSettings: strict + [.unsafeFlags(["-parse-as-library"])])
    }
)
