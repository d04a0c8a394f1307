package mirror

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

var errOffline = model.Errorf(model.CodeUnavailable, op, "offline")

func TestDownload_RequestsAgainOnlyWhatIsNotStored(t *testing.T) {
	content := strings.Repeat("weights", firstPartBytes/4) // two parts
	lost := model.Errorf(model.CodeConflict, op, "lost").With(model.DetailReason, "upload_lost").With("part", "00002")
	for _, c := range []struct {
		call   string
		err    error
		ranges []string
	}{
		{"put 00002", errOffline, []string{"[]", "[bytes=16384-]"}},
		{"compose", errOffline, []string{"[]"}},
		{"PUBLISH", errOffline, []string{"[]"}},
		{"compose", lost, []string{"[]", "[]"}},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.commit("main", content)
			w.failOnce(c.call, c.err)
			<-w.fetch(w.start(), "main").done
			var ranges []string
			for _, request := range w.hub.Requests("/objects/") {
				ranges = append(ranges, strings.Fields(request)[1])
			}
			assert.Equal(t, c.ranges, ranges, c)
			stat, err := w.Stat(t.Context(), tenant, repo.Directory()+"f", false)
			require.NoError(t, err, c)
			sum := sha256.Sum256([]byte(content))
			assert.Equal(t, sum[:], stat.Row.Digests.GetSha256())
		})
	}
}

// Clients may have read the part of the other node, so it is that part which must be verified.
func TestDownload_NeverReplacesAPart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.commit("main", "good")
		resume, f := w.stall("/objects/"), w.fetch(w.start(), "main")
		u := f.uploadOf(f.Files[0])
		require.NoError(t, u.Find(t.Context()))
		_, err := u.PutPart(t.Context(), "00001", &model.PutRequest{Size: 4, Body: strings.NewReader("evil")})
		require.NoError(t, err)
		resume()
		<-f.done
		assert.Equal(t, upstream.ReasonMismatch, model.ReasonOf(f.err))
	})
}

func TestDownload_WrongContentQuarantinesOnlyItsCommitOnAllNodes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		forged := w.commit("main", "good")
		w.hub.Handle("/objects/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "evil") })
		w.fetch(w.start(), "main")
		w.hub.Handle("/objects/", nil)
		_, err := w.find(w.start(), "main")
		assert.Equal(t, model.CodeCorrupt, model.CodeOf(err))
		next := w.commit("main", "next")
		assert.Equal(t, next, w.fetch(w.start(), "main").Commit)

		w.clock.ahead = quarantine
		w.fetch(w.start(), forged)
		assert.Equal(t, forged, w.resolve(forged), "the wrong parts are gone")
		assert.Equal(t, next, w.resolve(model.LatestRelease))
	})
}

func TestTransfer_DownloadsAFileThatItCannotReuse(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.start()
		w.fetch(m, w.commit("v1", "same"))
		w.fetch(m, w.commit("v2", "else"))
		w.fetch(m, w.commit("v3", "same"))
		assert.Len(t, w.hub.Requests("/objects/"), 2)
		w.failOnce("copy", errOffline)
		assert.NotEmpty(t, w.resolve(w.fetch(m, w.commit("v4", "same")).Commit))
	})
}

func TestResumeAbandoned_JoinsOnlyRecentAllowedFetchesWithoutADriver(t *testing.T) {
	for name, change := range map[string]func(*world, *Mirror){
		"abandoned":   func(_ *world, driver *Mirror) { stop(driver) },
		"driven":      func(*world, *Mirror) {},
		"old":         func(w *world, driver *Mirror) { stop(driver); w.clock.ahead = maxResumeAge },
		"not allowed": func(w *world, driver *Mirror) { stop(driver); w.settings.Allow = nil },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			driver, commit, resume := w.start(), w.commit("v1", "1"), w.stall("/objects/")
			w.fetch(driver, "v1")
			change(w, driver)
			assert.Empty(t, driver.Warnings(), "a shutdown is no failure")
			m := w.start()
			pass(sweepInterval + time.Second)
			assert.Equal(t, name == "abandoned", len(m.fetches) == 1, name)
			resume()
			assert.Equal(t, name == "abandoned" || name == "driven", w.resolve("v1") == commit, name)
			assert.Empty(t, w.resolve(model.LatestRelease), name)
		})
	}
}

func TestFetch_NodesThatBeginTogetherShareOneAreaAndKeepTheirRevisions(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		commit, list, download := w.commit("main", "1"), w.stall("/tree/"), w.stall("/objects/")
		a, b := w.start(), w.start()
		for revision, m := range map[string]*Mirror{"main": a, "v1": a, "v2": b, "v3": b} {
			_, err := m.join(Request{Tenant: tenant, Repo: repo, Revision: revision}, commit)
			require.NoError(t, err)
		}
		_, err := w.find(a, "main")
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err), "the files are not listed yet")
		list()
		assert.Len(t, w.areas(), 1)
		download()
		for _, ref := range []string{model.LatestRelease, mirroring.MainTag, "v1", "v2", "v3"} {
			assert.Equal(t, commit, w.resolve(ref), ref)
		}
		assert.Len(t, w.hub.Requests("/objects/"), 1)

		late, err := b.join(Request{Tenant: tenant, Repo: repo, Revision: commit}, commit)
		require.NoError(t, err)
		<-late.done
		assert.Empty(t, w.areas(), "the commit was already published")
		assert.Empty(t, append(a.Warnings(), b.Warnings()...))
	})
}

func TestFetch_DoesNotOverwriteLocalContentThatArrivesMeanwhile(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		commit, resume, f := w.commit("main", "1"), w.stall("/objects/"), w.fetch(w.start(), "main")
		local := &model.PutRequest{Tenant: tenant, Path: repo.Directory() + "f", Body: strings.NewReader("")}
		require.NoError(t, messages.PutError(w.Client.Put(t.Context(), local)))
		resume()
		assert.Equal(t, model.CodePermissionDenied, model.CodeOf(f.err))
		assert.Empty(t, w.resolve(commit))
		assert.Empty(t, w.areas())
	})
}

func TestFetch_KeepsWhatAnOperatorSetsMeanwhile(t *testing.T) {
	for _, c := range []struct{ revision, before string }{
		{"main", "compose"}, {"main", "PUBLISH"}, {"main", "ACTIVATE"}, {"v1", "PUBLISH"}, {"v1", "TAG"},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			m, chosen, commit := w.start(), w.commit("old", "0"), w.commit(c.revision, "1")
			w.fetch(m, chosen)
			if c.before == "ACTIVATE" || c.before == "TAG" {
				w.fetch(m, commit)
			}
			w.faults.Store(c.before, func() error {
				_, err := w.releases.Activate(t.Context(), repo.Directory(), chosen, nil, "v1")
				return err
			})
			_, err := w.find(m, c.revision)
			assert.True(t, err == nil || c.before == "TAG", "%v: %v", c, err)
			assert.Equal(t, []string{chosen, chosen, commit},
				[]string{w.resolve(model.LatestRelease), w.resolve("v1"), w.resolve(commit)}, c)
		})
	}
}

func TestJoin_LimitsTheFetchesOfANode(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, resume := w.start(), w.stall("/objects/")
		for range maxFetches {
			commit := w.commit("v", "1")
			assert.Same(t, w.fetch(m, commit), w.fetch(m, commit))
		}
		_, err := w.find(m, w.commit("v", "1"))
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
		resume()
		assert.NotNil(t, w.fetch(m, "v"))
	})
}

func TestFetch_LimitsItsSizeAndItsDownloads(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		all := files{}
		for i := range smallAtOnce + maxDownloads + 1 {
			all[strconv.Itoa(i)] = "1"
		}
		commit, resume := w.hub.Commit(repo.Name, "main", all), w.stall("/objects/")
		w.settings.MaxBytes = int64(len(all) - 1)
		_, err := w.find(w.start(), "main")
		assert.Equal(t, model.CodeTooLarge, model.CodeOf(err))

		w.settings.MaxBytes++
		f := w.fetch(w.start(), "main")
		assert.Len(t, w.hub.Requests("/objects/"), smallAtOnce)
		for _, file := range f.Files {
			go func() { _, _ = f.Open(t.Context(), file, 0, 1) }() // it times out
		}
		pass(firstByteTimeout)
		assert.Len(t, w.hub.Requests("/objects/"), smallAtOnce+maxDownloads)
		resume()
		assert.Equal(t, commit, w.resolve(commit))
	})
}

func TestDrive_DownloadsLargeFilesOneAtATimeAndSafetensorsFirst(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.hub.Handle("/tree/", func(w http.ResponseWriter, _ *http.Request) {
			rest := fmt.Sprintf(`"type":"file","size":%d,"oid":"%040d"`, smallBytes+1, 0)
			fmt.Fprintf(w, `[{"path":"a.bin",%s},{"path":"b.safetensors",%[1]s}]`, rest)
		})
		w.stall("/resolve/")
		w.fetch(w.start(), w.commit("main", ""))
		assert.Len(t, w.hub.Requests("b.safetensors"), 1)
		assert.Empty(t, w.hub.Requests("a.bin"))
	})
}

func TestRetry_RepeatsOnlyTransientFailuresAFewTimes(t *testing.T) {
	cases := map[error]int{nil: 1, errOffline: attempts, multipart.ErrNoUpload: attempts}
	for _, code := range []model.Code{model.CodeClusterFull, model.CodeTooLarge, model.CodeInvalidArgument} {
		cases[model.Errorf(code, op, "rejected")] = 1
	}
	synctest.Test(t, func(t *testing.T) {
		_, f := stagedFetch(t)
		for result, want := range cases {
			calls := 0
			assert.Equal(t, result, f.retry(func() error { calls++; return result }))
			assert.Equal(t, want, calls, result)
		}
	})
}

func TestSend_RetriesAReadButNotAWrite(t *testing.T) {
	for _, c := range []struct{ nextRead, write, want error }{
		{}, {nextRead: errOffline, want: errOffline}, {write: assert.AnError, want: assert.AnError},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, f := stagedFetch(t)
			s.whole.Store(&messages.FileRow{SizeBytes: 2 * firstPartBytes, Meta: files{upstream.MetaID: twoParts.ID}})
			s.readErr = errOffline
			r, err := f.Open(t.Context(), twoParts, 0, 10)
			require.NoError(t, err)
			s.readErr = c.nextRead
			assert.Equal(t, c.want, r.Send(func([]byte) error { return c.write }))
		})
	}
}

func TestPartEnd_FitsEveryFileIntoOneUpload(t *testing.T) {
	for _, size := range []int64{1 << 30, model.MaxComposeParts << 24, model.MaxContentBytes} {
		file, parts, largest := upstream.File{Size: size}, 0, int64(0)
		for at := int64(0); at < size; at = partEnd(file, at) {
			parts, largest = parts+1, max(largest, partEnd(file, at)-at)
		}
		assert.LessOrEqual(t, parts, model.MaxComposeParts)
		assert.Equal(t, file.PartBytes(), largest)
	}
}
