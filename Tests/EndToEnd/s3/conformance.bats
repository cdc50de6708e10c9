# The tests of S3 by others: ceph/s3-tests, of which S3TESTS names a checkout. Those in helpers/data/s3-tests.txt need no
# encryption or grants to single users.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/setups

# All of them together take some ten minutes.
setup_file() { export BATS_TEST_TIMEOUT=3600; }

setup() {
  if [[ ! ${S3TESTS-} ]]; then skip 'S3TESTS=DIR names no checkout of ceph/s3-tests'; fi
  local name
  enter_test
  prepare_cluster closed
  start_cluster
  for name in alt tenant iam; do give_key "$name" all; done
}

teardown() { remove_cluster; }

# describe_cluster: what the tests are to know of the nodes, and of four people.
describe_cluster() {
  printf '[DEFAULT]\nhost = %s\nport = %s\nis_secure = False\nssl_verify = False\n' "$(node_address 1)" "$PORT"
  printf '[fixtures]\nbucket prefix = kvnode-{random}-\niam name prefix = s3-tests-\niam path prefix = /s3-tests/\n'
  describe_person 's3 main' main
  describe_person 's3 alt' alt
  describe_person 's3 tenant' tenant
  describe_person iam iam
  describe_person 'iam root' iam
  describe_person 'iam alt root' iam
}

describe_person() {
  local secret=$MAIN_SECRET-$2
  printf '[%s]\ndisplay_name = %s\nuser_id = %s\nemail = %s@example.com\n' "$1" "$2" "$2" "$2"
  printf 'api_name =\ntenant = testx\naccess_key = %s\nsecret_key = %s\n' "$2" "${secret%-main}"
}

# wanted: the names that must pass, without those that docs/internals/testing.md gives a reason for.
wanted() {
  grep -vxFf <(sed -n '/These do not pass/,$p' "$REPOSITORY/docs/internals/testing.md" | grep -o 'test_[a-z0-9_]*') \
    "$HELPERS/data/s3-tests.txt"
}

@test "everything of ceph's s3-tests passes that docs/internals/testing.md makes no exception of" {
  local libraries suite=s3tests/functional/test_s3.py
  libraries=$("$HELPERS/lib/fetch-client" s3-tests)
  describe_cluster >s3tests.conf
  export S3TEST_CONF=$PWD/s3tests.conf AWS_EC2_METADATA_DISABLED=true
  cd "$S3TESTS"
  # -S hides Debian's libraries: boto3 would sign with its awscrt, which reads a body more often than some tests allow.
  wanted | sed "s#^#$suite::#" |
    PYTHONPATH=$libraries xargs /usr/bin/python3 -S -m pytest --quiet --no-header --tb=short --timeout 300 -k "not sse" \
      -p no:cacheprovider -W ignore
}
