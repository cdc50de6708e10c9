// What programs do that are built on minio-go, such as Gitea and many backup tools, without Content-MD5:
//
//	minio.go HOST:PORT FILE
//
// The access key is AWS_ACCESS_KEY_ID, with the secret AWS_SECRET_ACCESS_KEY.
package main

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"os"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/tags"
)

const bucket = "minio-go"

var ctx = context.Background()

// check ends the program with the first thing that has failed.
func check(what string, err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", what, err)
		os.Exit(1)
	}
}

// demand does so unless something is true.
func demand(what string, isTrue bool) {
	if !isTrue {
		check(what, fmt.Errorf("not so"))
	}
}

func main() {
	content, err := os.ReadFile(os.Args[2])
	check("read", err)
	client, err := minio.New(os.Args[1], &minio.Options{Creds: credentials.NewEnvAWS()})
	check("New", err)
	check("MakeBucket", client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}))
	putAll(client, content)
	change(client, content)
	presign(client, content)
	for removed := range client.RemoveObjects(ctx, bucket, client.ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true}), minio.RemoveObjectsOptions{}) {
		check("RemoveObjects", removed.Err)
	}
	check("RemoveBucket", client.RemoveBucket(ctx, bucket))
}

// putAll stores the content in each way that there is, and fetches it.
func putAll(client *minio.Client, content []byte) {
	sum := sha256.Sum256(content)
	checksum := map[string]string{"x-amz-checksum-sha256": base64.StdEncoding.EncodeToString(sum[:])}
	ways := []struct {
		name string
		size int64
		opts minio.PutObjectOptions
	}{
		// In parts, each with the CRC-32C that minio-go adds.
		{"stream", -1, minio.PutObjectOptions{PartSize: 5 << 20}},
		{"parts", int64(len(content)), minio.PutObjectOptions{PartSize: 5 << 20, NumThreads: 3}},
		{"whole", int64(len(content)), minio.PutObjectOptions{DisableMultipart: true, UserMetadata: checksum}},
		{"md5", int64(len(content)), minio.PutObjectOptions{SendContentMd5: true, ContentType: "text/odd"}},
	}
	for _, way := range ways {
		// Nothing but a reader: a file would tell its size.
		made, err := client.PutObject(ctx, bucket, way.name, io.MultiReader(bytes.NewReader(content)), way.size, way.opts)
		check("PutObject "+way.name, err)
		found, err := client.StatObject(ctx, bucket, way.name, minio.StatObjectOptions{Checksum: true})
		check("StatObject "+way.name, err)
		demand(way.name+" has its size and tag", found.Size == int64(len(content)) && found.ETag == made.ETag)
		demand(way.name+" has its type", way.opts.ContentType == "" || found.ContentType == way.opts.ContentType)
		object, err := client.GetObject(ctx, bucket, way.name, minio.GetObjectOptions{})
		check("GetObject "+way.name, err)
		got, err := io.ReadAll(object)
		check("read "+way.name, err)
		demand(way.name+" has its bytes", bytes.Equal(got, content))
	}
	found, err := client.StatObject(ctx, bucket, "whole", minio.StatObjectOptions{Checksum: true})
	check("StatObject", err)
	md5Sum := md5.Sum(content)
	demand("the tag is the MD5", found.ETag == hex.EncodeToString(md5Sum[:]))
	demand("the checksum is kept", found.ChecksumSHA256 == checksum["x-amz-checksum-sha256"])
	_, err = client.PutObject(ctx, bucket, "wrong", bytes.NewReader(content[1:]), int64(len(content)-1),
		minio.PutObjectOptions{DisableMultipart: true, UserMetadata: checksum})
	demand("a wrong checksum is refused", minio.ToErrorResponse(err).Code == "BadDigest")
}

// change gives an object tags, and makes others of it.
func change(client *minio.Client, content []byte) {
	wanted, err := tags.NewTags(map[string]string{"colour": "light red"}, true)
	check("NewTags", err)
	check("PutObjectTagging", client.PutObjectTagging(ctx, bucket, "parts", wanted, minio.PutObjectTaggingOptions{}))
	found, err := client.GetObjectTagging(ctx, bucket, "parts", minio.GetObjectTaggingOptions{})
	check("GetObjectTagging", err)
	demand("the tags are kept", found.ToMap()["colour"] == "light red")
	source := minio.CopySrcOptions{Bucket: bucket, Object: "parts"}
	_, err = client.CopyObject(ctx, minio.CopyDestOptions{Bucket: bucket, Object: "copied"}, source)
	check("CopyObject", err)
	_, err = client.ComposeObject(ctx, minio.CopyDestOptions{Bucket: bucket, Object: "composed"}, source, source)
	check("ComposeObject", err)
	composed, err := client.StatObject(ctx, bucket, "composed", minio.StatObjectOptions{})
	check("StatObject", err)
	demand("both are in it", composed.Size == int64(2*len(content)))
}

// presign has a client without an access key store and fetch what a URL and a form name.
func presign(client *minio.Client, content []byte) {
	address, err := client.PresignedPutObject(ctx, bucket, "by URL", time.Minute)
	check("PresignedPutObject", err)
	request, err := http.NewRequest(http.MethodPut, address.String(), bytes.NewReader(content))
	check("NewRequest", err)
	send(request, http.StatusOK)
	address, err = client.PresignedGetObject(ctx, bucket, "by URL", time.Minute, nil)
	check("PresignedGetObject", err)
	request, err = http.NewRequest(http.MethodGet, address.String(), nil)
	check("NewRequest", err)
	demand("it comes back", bytes.Equal(send(request, http.StatusOK), content))

	policy := minio.NewPostPolicy()
	check("SetBucket", policy.SetBucket(bucket))
	check("SetKey", policy.SetKey("by form"))
	check("SetExpires", policy.SetExpires(time.Now().Add(time.Minute)))
	check("SetContentLengthRange", policy.SetContentLengthRange(1, int64(len(content))))
	address, fields, err := client.PresignedPostPolicy(ctx, policy)
	check("PresignedPostPolicy", err)
	send(form(address.String(), fields, content), http.StatusNoContent)
	found, err := client.StatObject(ctx, bucket, "by form", minio.StatObjectOptions{})
	check("StatObject", err)
	demand("all of it is there", found.Size == int64(len(content)))
	send(form(address.String(), fields, append(content, 'x')), http.StatusBadRequest)
}

func form(address string, fields map[string]string, content []byte) *http.Request {
	var body bytes.Buffer
	writer := multipart.NewWriter(&body)
	for name, value := range fields {
		check("WriteField", writer.WriteField(name, value))
	}
	file, err := writer.CreateFormFile("file", "name")
	check("CreateFormFile", err)
	_, err = file.Write(content)
	check("Write", err)
	check("Close", writer.Close())
	request, err := http.NewRequest(http.MethodPost, address, &body)
	check("NewRequest", err)
	request.Header.Set("Content-Type", writer.FormDataContentType())
	return request
}

func send(request *http.Request, status int) []byte {
	answer, err := http.DefaultClient.Do(request)
	check(request.Method, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	check(request.Method, err)
	if answer.StatusCode != status {
		check(request.Method, fmt.Errorf("%d instead of %d: %s", answer.StatusCode, status, body))
	}
	return body
}
