# What S3's requests leave on the disks, and what they leave as it is.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/uploads
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster open
  configure all parts '[Cluster]' SplitAbove=64M
  start_cluster
  assert_equal 200 "$(s3 1 bucket -X PUT)"
}

teardown() { remove_cluster; }

# bats test_tags=slow,only:clusters
@test "an upload above SplitAbove= gives back the space of its parts when it is aborted or completed" {
  random_file piece $((34 << 20))
  begin_upload film piece piece
  [[ $(part_files) ]]
  assert_equal 204 "$(s3 1 "bucket/film?uploadId=$upload" -X DELETE)"
  eventually 10 has_part_files 0
  begin_upload film piece piece
  assert_equal 'done' "$(complete 1 film)"
  eventually 10 has_part_files $((COPIES * $(part_sizes bucket/film | wc -w)))
  gives 2 bucket/film <(cat piece piece)
}

@test "tags leave the time of an empty object alone" {
  assert_equal 201 "$(http -X PUT --data '' "$(url 1 bucket/empty)")"
  assert_equal 200 "$(s3 1 bucket/empty --head)"
  stored=$(field Last-Modified)
  is_later() { (($(date +%s) > $(date -d "$stored" +%s))); }
  eventually 5 is_later
  assert_equal 200 "$(s3 1 'bucket/empty?tagging' -X PUT --data '<Tagging><TagSet><Tag><Key>a</Key><Value/></Tag></TagSet></Tagging>')"
  assert_equal "200 1 $stored" "$(s3 2 bucket/empty --head) $(field x-amz-tagging-count) $(field Last-Modified)"
}
