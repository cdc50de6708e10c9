"""Tables as polars writes and reads them: s3_polars.py ENDPOINT"""
import os
import sys

import polars

signed = {
    "aws_endpoint_url": sys.argv[1], "aws_allow_http": "true", "aws_region": "us-east-1",
    "aws_access_key_id": os.environ["AWS_ACCESS_KEY_ID"], "aws_secret_access_key": os.environ["AWS_SECRET_ACCESS_KEY"],
}
unsigned = {"aws_endpoint_url": sys.argv[1], "aws_allow_http": "true", "aws_region": "us-east-1", "aws_skip_signature": "true"}

count = 1_000_000
table = polars.DataFrame({"number": range(count), "half": [number / 2 for number in range(count)]})
for year in (2025, 2026):
    # So long that it goes in parts.
    table.write_parquet("s3://public/tables/%d.parquet" % year, storage_options=signed, compression="uncompressed",
                        row_group_size=100_000)
# Column by column, and group by group: by ranges.
for options in (signed, unsigned):
    assert polars.read_parquet("s3://public/tables/2025.parquet", storage_options=options).equals(table)
    found = polars.scan_parquet("s3://public/tables/*.parquet", storage_options=options)
    assert found.filter(polars.col("number") == 777_777).select("half").collect()["half"].to_list() == [777_777 / 2] * 2
    assert found.select(polars.len()).collect().item() == 2 * count
table.lazy().filter(polars.col("number") < 10).sink_csv("s3://public/tables/few.csv", storage_options=signed)
assert polars.read_csv("s3://public/tables/few.csv", storage_options=unsigned).equals(table.head(10))
try:
    table.write_parquet("s3://public/tables/2025.parquet", storage_options=unsigned)
    raise SystemExit("somebody without a key has written")
except OSError as error:
    assert "403" in str(error) or "denied" in str(error).lower(), error
