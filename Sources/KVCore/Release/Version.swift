/// The number of this release. No package can be built with another (packaging/debian/rules).
package enum Version {
  package static let current = "0.11.0"
}
