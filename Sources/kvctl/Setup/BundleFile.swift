import KVCore
import KVLinux

/// A bundle in a file, on its way to a host that kvctl does not reach through ssh.
enum BundleFile {
  /// Its name in the directory in which the command runs.
  static func name(for host: String) -> String { "\(host).bundle" }

  /// Removes the cluster's keys from a bundle that has served its purpose, and returns a line for people; nil if the file is no
  /// bundle of that cluster with keys. The file itself stays, because scripts remove it or join with it again.
  static func removeKeys(from path: String, of cluster: String) -> String? {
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
