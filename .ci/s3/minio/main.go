// Command minio stores the files of $TREE at $URL with minio-go, and reads them back into ./back.
package main

import (
	"context"
	"io/fs"
	"log"
	"net/url"
	"os"
	"path/filepath"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

func main() {
	ctx, tree, bucket := context.Background(), os.Getenv("TREE"), os.Getenv("BUCKET")
	endpoint, err := url.Parse(os.Getenv("URL"))
	check(err)
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds: credentials.NewEnvAWS(), Secure: endpoint.Scheme == "https", TrailingHeaders: true,
	})
	check(err)
	check(client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}))
	check(fs.WalkDir(os.DirFS(tree), ".", func(key string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			options := minio.PutObjectOptions{PartSize: 5 << 20, Checksum: minio.ChecksumCRC32C}
			_, err = client.FPutObject(ctx, bucket, key, filepath.Join(tree, key), options)
		}
		return err
	}))
	for object := range client.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Recursive: true, MaxKeys: 3}) {
		check(object.Err)
		check(client.FGetObject(ctx, bucket, object.Key, filepath.Join("back", object.Key), minio.GetObjectOptions{}))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
