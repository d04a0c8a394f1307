package repository

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cmd/tiercel/internal/target"
)

func TestExtract_SyncsEachFileBeforeItsRenameAndThenTheDirectories(t *testing.T) {
	g, dir, all := newRig(t, startNode(t)), t.TempDir(), files{"bad": "its sync fails"}
	for i := range syncedTogether + 1 {
		all[fmt.Sprint("d/e/", i)] = "content"
	}
	g.save(all)
	var mu sync.Mutex
	syncedFiles, syncedDirs := 0, []string{}
	defer func(file, dir func(*os.File) error) { syncFile, syncDir = file, dir }(syncFile, syncDir)
	syncFile = func(f *os.File) error {
		mu.Lock()
		defer mu.Unlock()
		content, err := os.ReadFile(f.Name()) // it fails after the rename
		if string(content) == all["bad"] {
			return syscall.EIO
		}
		syncedFiles++
		return err
	}
	syncDir = func(f *os.File) error {
		assert.Len(t, readDir(t, dir), syncedTogether+1)
		syncedDirs = append(syncedDirs, filepath.Clean(f.Name()))
		return nil
	}
	tally, err := g.extract(dir)
	require.NoError(t, err)
	assert.EqualValues(t, 1, tally.Failed)
	assert.NoFileExists(t, filepath.Join(dir, "bad"))
	assert.Equal(t, syncedTogether+1, syncedFiles)
	assert.ElementsMatch(t, []string{filepath.Dir(dir), dir, dir + "/d", dir + "/d/e"}, syncedDirs)
}

func TestExtract_LeavesTheUnfinishedFileOfAnotherRunAlone(t *testing.T) {
	g, dir := newRig(t, startNode(t)), t.TempDir()
	want := g.saved[g.save(files{"a": "content"})]
	original := syncFile
	defer func() { syncFile = original }()
	syncFile = func(f *os.File) error { // the first run has written its file, and not yet renamed it
		syncFile = original
		second, err := g.extract(dir)
		assert.NoError(t, err)
		assert.EqualValues(t, 1, second.Files)
		return original(f)
	}
	first, err := g.extract(dir)
	require.NoError(t, err)
	assert.Zero(t, first.Failed, g.notes)
	assert.Equal(t, want, readDir(t, dir))
}

func TestCreate_LocksReusedPacksAsLongAsItsManifest(t *testing.T) {
	const key = "tiercel-dev"
	ctx, g, service := t.Context(), newRig(t, startNode(t)), startNode(t, "--s3=127.0.0.1:0").s3
	s3, err := minio.New(service, &minio.Options{Creds: credentials.NewStaticV4(key, key, "")})
	require.NoError(t, err)
	require.NoError(t, s3.MakeBucket(ctx, "backups", minio.MakeBucketOptions{ObjectLocking: true}))
	vars := map[string]string{"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": key}
	bucket, err := target.Open("s3://backups",
		target.Options{Endpoint: "http://" + service, Getenv: func(name string) string { return vars[name] }})
	require.NoError(t, err)
	until := func(name string) time.Time {
		_, at, err := s3.GetObjectRetention(ctx, "backups", name, "")
		require.NoError(t, err)
		return *at
	}
	g.node.put(files{"a": "content"})
	for i, rule := range []struct {
		mode minio.RetentionMode
		days uint
	}{
		{minio.Governance, 1}, {minio.Governance, 3}, {minio.Governance, 2},
		{minio.Compliance, 2}, {minio.Compliance, 4}, {minio.Governance, 5},
	} {
		days := rule.days
		require.NoError(t, s3.SetObjectLockConfig(ctx, "backups", &rule.mode, &days, new(minio.Days)))
		r := g.repository()
		r.Target = bucket
		made, err := r.Create(ctx, g.node.Client, CreateOptions{})
		r.Close()
		require.NoError(t, err)
		reused, end := false, until(backupsDir+"/"+made.Id)
		for name, bytes := range made.Packs {
			if bytes > 0 {
				reused = reused || !strings.HasPrefix(name, made.Id)
				assert.False(t, until(packsDir+"/"+name).Before(end), "%d days: %s", days, name)
				assert.False(t, until(indexDir+"/"+name).Before(end), "%d days: %s", days, name)
				mode, _, err := s3.GetObjectRetention(ctx, "backups", packsDir+"/"+name, "")
				require.NoError(t, err)
				assert.Contains(t, []minio.RetentionMode{rule.mode, minio.Compliance}, *mode, name)
			}
		}
		assert.Equal(t, i > 0, reused)
	}
}
