import KVCore
import KVLinux

/// Handles bundles that are written to files, for hosts that kvctl does not reach through ssh.
enum BundleFile {
  /// Returns the name of the bundle file for `host`, relative to the working directory.
  static func name(for host: String) -> String { "\(host).bundle" }

  /// Removes the cluster's secrets from a bundle file that has been used, and returns a message for the user. Returns
  /// nil if the file is not a bundle of `cluster` or has no secrets. The file is not deleted, because scripts may
  /// delete it or join with it again.
  static func removeSecrets(from path: String, of cluster: String) -> String? {
    guard let path = Process.resolvedPath(path), let slash = path.lastIndex(of: "/"),
      (try? File.status(ofPath: path))?.isRegular == true,
      let bytes = try? File(path: path).contents(bytesMax: Bundle.bytesMax), let bundle = try? Bundle(parsing: bytes),
      bundle.cluster == cluster, bundle != bundle.withoutSecrets
    else { return nil }
    let spent = Bundle(
      purpose: .update, cluster: cluster, host: bundle.host, files: bundle.files.filter { $0.key == .list })
    do throws(CommandError) {
      try HostDirectory.write(
        spent.bytes, as: String(path[slash...].dropFirst()), in: String(path[...slash]), for: .root)
    } catch {
      return "\(bundle.host): warning: its bundle still has the cluster's secrets, so delete it: \(error.message)"
    }
    return "\(bundle.host): removed the cluster's secrets from \(path)"
  }
}
