# A bucket with all settings that become rules. The access key is in the environment.
variable "endpoint" {}

terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" }
  }
}

provider "aws" {
  region                      = "us-east-1"
  s3_use_path_style           = true
  skip_credentials_validation = true
  skip_metadata_api_check     = true
  skip_requesting_account_id  = true
  endpoints {
    s3        = var.endpoint
    s3control = var.endpoint
    sts       = var.endpoint
    iam       = var.endpoint
  }
}

resource "aws_s3_bucket" "it" {
  bucket = "tofu"
}

resource "aws_s3_bucket_public_access_block" "it" {
  bucket = aws_s3_bucket.it.id
}

resource "aws_s3_bucket_acl" "it" {
  bucket = aws_s3_bucket.it.id
  acl    = "public-read"
}

resource "aws_s3_bucket_policy" "it" {
  bucket = aws_s3_bucket.it.id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = "*", Action = "s3:PutObject", Resource = "${aws_s3_bucket.it.arn}/in/*" }]
  })
}

resource "aws_s3_bucket_cors_configuration" "it" {
  bucket = aws_s3_bucket.it.id
  cors_rule {
    allowed_origins = ["https://app.example"]
    allowed_methods = ["PUT", "POST"]
    allowed_headers = ["*"]
    expose_headers  = ["ETag"]
    max_age_seconds = 3000
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "it" {
  bucket = aws_s3_bucket.it.id
  rule {
    id     = "all"
    status = "Enabled"
    filter {}
    expiration { days = 90 }
    abort_incomplete_multipart_upload { days_after_initiation = 1 }
  }
  rule {
    id     = "some"
    status = "Disabled"
    filter {
      and {
        prefix                   = "tmp/"
        tags                     = { a = "b", c = "d" }
        object_size_greater_than = 1000
      }
    }
    expiration { date = "2040-01-01T00:00:00Z" }
  }
  rule {
    id     = "tagged"
    status = "Enabled"
    filter {
      tag {
        key   = "a"
        value = "b"
      }
    }
    expiration { days = 2 }
  }
  rule {
    id     = "tags-alone"
    status = "Enabled"
    filter {
      and { tags = { a = "b" } }
    }
    expiration { days = 3 }
  }
  rule {
    id     = "markers"
    status = "Enabled"
    filter { prefix = "logs/" }
    expiration { expired_object_delete_marker = true }
  }
  rule {
    id     = "small"
    status = "Enabled"
    filter { object_size_less_than = 10 }
    expiration { days = 4 }
  }
  rule {
    id     = "unfiltered"
    status = "Enabled"
    abort_incomplete_multipart_upload { days_after_initiation = 2 }
  }
  rule {
    id     = "bare"
    status = "Enabled"
    prefix = "old/"
    expiration { days = 1 }
  }
}
