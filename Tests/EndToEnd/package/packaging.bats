# The script that makes the packages, as far as it can be tried without building one.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support

setup() {
  # Other users can go into it, unlike into the directories of bats.
  place=$(mktemp -d -t kvnode-packaging.XXXXXX)
  chmod 0755 "$place"
  cd "$place" || return
}

teardown() { rm -rf "$place"; }

# A package with nothing in it.
make_package() {
  mkdir -p content/DEBIAN
  printf '%s\n' 'Package: kvnode' 'Version: 1' 'Architecture: all' 'Maintainer: Nobody <nobody@example.org>' \
    'Description: nothing' >content/DEBIAN/control
  dpkg-deb --root-owner-group --build content kvnode.deb
}

# repack_as USER: gives the package another version as that user, whose output goes to a directory of that name.
repack_as() {
  mkdir "$1"
  chown "$1" "$1"
  TMPDIR=$place/tmp setpriv --reuid "$1" --clear-groups "$place/build-deb.sh" --repack kvnode.deb --version 2 --output "$1"
}

@test "one user after the other makes packages in one temporary directory" {
  ((EUID == 0)) || skip "needs root, to be two users"
  command -v dpkg-deb >/dev/null || skip "no dpkg-deb"
  cp "$REPOSITORY/packaging/build-deb.sh" .
  mkdir -m 1777 tmp
  make_package
  for user in root nobody root; do
    rm -rf "$user"
    repack_as "$user"
    assert_equal 2 "$(dpkg-deb --field "$user/kvnode_2_all.deb" Version)"
  done
}

# upgraded_from VERSION [LINE]...: prints the settings that the upgrade of a host with these lines adds.
upgraded_from() {
  rm -rf etc
  mkdir -p etc/kvnode.conf.d
  cp "$REPOSITORY/etc/kvnode.conf" etc
  printf '%s\n' "${@:2}" >etc/kvnode.conf.d/own.conf
  DPKG_ROOT=$PWD sh "$REPOSITORY/packaging/debian/kvnode.postinst" configure "$1"
  grep --no-filename -v '^#' etc/kvnode.conf.d/00-* 2>/dev/null | xargs
}

@test "a host of 0.1.0 goes on serving others and logging requests, unless its settings say otherwise" {
  command -v dpkg >/dev/null || skip "no dpkg"
  assert_equal '[Node] AccessLog=yes [Access] Open=yes' "$(upgraded_from 0.1.0)"
  assert_equal '[Node] AccessLog=yes' "$(upgraded_from 0.1.0 '[Peers]' node1=192.0.2.1)"
  assert_equal '[Node] AccessLog=yes' "$(upgraded_from 0.1.0 '[Access]' 'AllowedClients=192.0.2.0/24')"
  assert_equal '[Access] Open=yes' "$(upgraded_from 0.1.0 '[Node]' AccessLog=no)"
  assert_equal '' "$(upgraded_from 0.1.0+2)"
  assert_equal '' "$(upgraded_from '')"
}

@test "shellcheck has no warning about any script or suite" {
  cd "$REPOSITORY" || return
  {
    grep -rlIE '^#!.*[/ ](ba)?sh$' ./*.sh .ci Fuzzing/run Tests bench packaging scripts --exclude-dir='.build*'
    find Tests bench scripts -name '*.bats' -o -name '*.bash'
  } | sort -u | xargs shellcheck --external-sources --severity warning
}

@test "warnings are errors, except in a package that a user builds" {
  local setting
  cp -r "$REPOSITORY/Package.swift" "$REPOSITORY/packaging/debian" .
  install -D "$REPOSITORY/Sources/KVCore/Release/Version.swift" Sources/KVCore/Release/Version.swift
  install -D <(printf '#!/bin/sh\nenv | grep ^KVNODE_WARNINGS=\n') scripts/swift-build
  setting=$(env -u KVNODE_WARNINGS debian/rules --silent override_dh_auto_build)
  assert_equal KVNODE_WARNINGS=allowed "$setting"
  assert_equal KVNODE_WARNINGS=errors "$(KVNODE_WARNINGS=errors debian/rules --silent override_dh_auto_build)"
  assert_equal "$(grep -cE 'swiftSettings: (safe|strict)' Package.swift)" \
    "$(env -u KVNODE_WARNINGS swift package dump-package | grep -c treatAllWarnings)"
  run -0 env "$setting" swift package dump-package
  [[ $output == *KVCore* && $output != *treatAllWarnings* ]]
}

@test "the progress of a build names the targets that it compiles, and not those of another build" {
  local build progress compilers=()
  cp "$(type -P sh)" swift-frontend
  mkfifo output held
  for target in "$place/KVCore" "$place/kvctl" /other/KVServer; do
    ./swift-frontend -c 'read -r line' - -I "$target" -module-name "${target##*/}" -O <>held 3>&- &
    compilers+=($!)
  done
  "$REPOSITORY/scripts/show-build-progress" "$place" <output >shown 3>&- &
  progress=$!
  exec {build}>output
  eventually 10 grep -qE '^  [0-9]+:[0-9]{2}  compiling KVCore, kvctl$' shown
  kill "${compilers[@]}"
  wait "${compilers[@]}" || true
  echo 'Build complete! (300s)' >&"$build"
  eventually 10 grep -q ' packaging$' shown
  exec {build}>&-
  wait "$progress"
  run -1 grep KVServer shown
}
