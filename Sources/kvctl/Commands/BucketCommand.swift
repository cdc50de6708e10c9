import ArgumentParser
import KVCore

/// `kvctl bucket`.
struct BucketCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "bucket", abstract: "Create, list and remove the buckets that S3 clients need.",
    subcommands: [New.self, List.self, Remove.self])

  /// The arguments of a command about one bucket.
  struct Arguments: ParsableArguments {
    @Argument(help: "The bucket's name, such as photos.")
    var name: String

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption

    fileprivate func run(
      _ done: String, _ change: @escaping @Sendable (BucketClient, String) async throws(CommandError) -> Void
    ) throws(CommandError) {
      let (name, client) = (try BucketClient.name(parsing: name), BucketClient(nodes: try nodeOptions.load()))
      try Runtime.run { () async throws(CommandError) in try await change(client, name) }
      try StandardOutput().write("the bucket \(name) \(done)\n")
    }
  }

  /// `kvctl bucket new`.
  struct New: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Create a bucket, unless it exists.")

    @OptionGroup var arguments: Arguments

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        try arguments.run("exists") { client, name throws(CommandError) in try await client.create(name) }
      }
    }
  }

  /// `kvctl bucket remove`.
  struct Remove: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Remove an empty bucket, and its rules for expiry, public access and origins.")

    @OptionGroup var arguments: Arguments

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        try arguments.run("is removed") { client, name throws(CommandError) in try await client.remove(name) }
      }
    }
  }

  /// `kvctl bucket list`.
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "List the buckets. kvctl du shows their sizes.")

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption
    @OptionGroup var json: JSONOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let client = BucketClient(nodes: try nodeOptions.load())
        let buckets = try Runtime.value { () async throws(CommandError) in try await client.list() }
        var object = JSONObject()
        object.add(
          "buckets",
          buckets.map { name, created in
            var bucket = JSONObject()
            bucket.add("name", name)
            bucket.add("created", created)
            return bucket
          })
        let table =
          buckets.isEmpty ? "no buckets\n" : TableText.text([["NAME", "CREATED"]] + buckets.map { [$0, $1] })
        try StandardOutput().write(json.isOn ? "\(object)\n" : table)
      }
    }
  }
}
