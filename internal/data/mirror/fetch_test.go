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
			commit := w.list(w.start(), "main")
			w.failOnce(c.call, c.err)
			commit.start(commit.Files[0])
			pass(time.Second)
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

func TestAnticipate_FetchesOnlyWhatAClientMayNeverDownload(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.start()
		w.commit("main", "unchanged")
		w.load(m, "main")
		next := files{"f": "unchanged", "empty": "", "a": "twin", "b": "twin", "new": "new"}
		commit := w.list(m, w.hub.Commit(repo.Name, "next", next))
		for _, file := range commit.Files {
			commit.Anticipate(t.Context(), file)
		}
		pass(time.Minute)
		stored, err := commit.storedPaths(t.Context())
		require.NoError(t, err)
		delete(stored, model.MirrorListing)
		assert.Equal(t, map[string]bool{"f": true, "empty": true, "a": true, "b": true}, stored)
	})
}

// Clients may have read the part of the other node, so it is that part which must be verified.
func TestDownload_NeverReplacesAPart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.commit("main", "good")
		resume, c := w.stall("/objects/"), w.list(w.start(), "main")
		job, u := c.start(c.Files[0]), c.downloadOf(c.Files[0])
		pass(time.Second)
		require.NoError(t, u.Find(t.Context()))
		_, err := u.PutPart(t.Context(), "00001", &model.PutRequest{Size: 4, Body: strings.NewReader("evil")})
		require.NoError(t, err)
		resume()
		assert.Equal(t, upstream.ReasonMismatch, model.ReasonOf(job.failure()))
	})
}

func TestDownload_WrongContentQuarantinesOnlyItsFileOnAllNodes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.hub.Commit(repo.Name, "main", files{"f": "good", "g": "other"})
		w.hub.Handle("/objects/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "evil") })
		for range 2 {
			_, err := w.read(w.list(w.start(), "main"), "f")
			assert.Equal(t, model.CodeCorrupt, model.CodeOf(err))
			w.hub.Handle("/objects/", nil)
		}
		_, err := w.read(w.list(w.start(), "main"), "g")
		assert.NoError(t, err)
		w.clock.ahead = quarantine
		assert.Equal(t, "good", w.load(w.start(), "main"))
	})
}

func TestOpen_FetchesOnlyItsFileAndNeverReportsOneAsMissing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.hub.Commit(repo.Name, "main", files{"f": "1", "g": "2"})
		assert.Equal(t, "1", w.load(w.start(), "main"))
		pass(2 * sweepInterval)
		assert.Len(t, w.hub.Requests("/objects/"), 1)
		assert.Empty(t, w.areas())
		expect := func(code model.Code) {
			m := w.start()
			assert.Equal(t, "1", w.load(m, "main"))
			_, err := w.read(w.list(m, "main"), "g")
			assert.Equal(t, code, model.CodeOf(err))
		}
		w.hub.Handle("/", respond(http.StatusNotFound))
		expect(model.CodeUnavailable)
		w.hub.Handle("/", respond(http.StatusBadGateway))
		expect(model.CodeOverloaded)
		w.settings = Settings{}
		expect(model.CodeConflict)
	})
}

func TestEnsure_BindsACommitToOneTreeEvenAfterItsDeletion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		tree := files{"f": "1", "unfetched": "2"}
		pin := w.hub.Commit(repo.Name, "main", tree)
		w.load(w.start(), "main")
		require.NoError(t, w.releases.Delete(t.Context(), repo.Directory(), pin))
		for _, other := range []files{{"f": "1"}, {"f": "1", "unfetched": "3"}, {"f": "1", "unfetched": "2", "g": ""}} {
			w.hub.Rewrite(pin, w.hub.Commit(repo.Name, "other", other))
			_, err := w.find(w.start(), pin)
			assert.ErrorContains(t, err, "lists other files")
		}
		w.hub.Rewrite(pin, w.hub.Commit(repo.Name, "other", tree))
		assert.Equal(t, "1", w.load(w.start(), pin))
		assert.Empty(t, w.areas())
	})
}

func TestTransfer_DownloadsAFileThatItCannotReuse(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.start()
		load := func(content string) {
			got, err := w.read(w.list(m, w.hub.Commit(repo.Name, "v", files{"w.bin": content})), "w.bin")
			assert.NoError(t, err)
			assert.Equal(t, content, got)
		}
		for _, content := range []string{"same", "else", "same"} {
			load(content)
		}
		assert.Len(t, w.hub.Requests("/objects/"), 2)
		w.failOnce("copy", errOffline)
		load("same")
		assert.Empty(t, w.areas())
	})
}

func TestTransfer_DoesNotTrustTheSHA1OfAnotherRelease(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.start()
		pinned, other := w.list(m, w.commit("v", "good")), w.list(m, w.commit("v", "evil"))
		require.NoError(t, m.releases(tenant).StageAt(t.Context(), other.area()))
		require.NoError(t, messages.PutError(w.Client.Put(t.Context(), &model.PutRequest{
			Tenant: tenant, Path: other.area() + "f", Size: 4, Body: strings.NewReader("evil"),
			Meta:    files{upstream.MetaID: pinned.Files[0].Sum}, // as the peer of a link can
			Digests: model.Digests{SHA256: new(sha256.Sum256([]byte("evil")))[:]},
		})))
		require.NoError(t, other.publishStaged(t.Context()))
		assert.Equal(t, "good", w.load(m, pinned.ID))
	})
}

func TestResumeAbandoned_ContinuesOnlyRecentAllowedDownloadsWithoutALock(t *testing.T) {
	for name, change := range map[string]func(*world, *Mirror){
		"abandoned":   func(_ *world, first *Mirror) { stop(first) },
		"locked":      func(*world, *Mirror) {},
		"old":         func(w *world, first *Mirror) { stop(first); w.clock.ahead = maxResumeAge },
		"not allowed": func(w *world, first *Mirror) { stop(first); w.settings.Allow = nil },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			c, resume := w.list(w.start(), w.commit("v1", "1")), w.stall("/objects/")
			c.start(c.Files[0])
			pass(time.Second)
			change(w, c.m)
			assert.Empty(t, c.m.Warnings(), "a shutdown is no failure")
			m := w.start()
			pass(sweepInterval + time.Second)
			assert.Equal(t, name == "abandoned", m.downloads.running == 1, name)
			resume()
			assert.Equal(t, name == "abandoned" || name == "locked", w.published(c.ID) == 1, name)
		})
	}
}

func TestMirror_NodesThatBeginTogetherShareOneReleaseAndEachDownload(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		all := files{}
		for i := range maxDownloads + 1 {
			all[fmt.Sprintf("%02d", i)] = strconv.Itoa(i)
		}
		commit, list, download := w.hub.Commit(repo.Name, "main", all), w.stall("/tree/"), w.stall("/objects/")
		nodes := []*Mirror{w.start(), w.start()}
		for _, m := range nodes {
			_, err := w.find(m, "main")
			assert.Equal(t, model.CodeOverloaded, model.CodeOf(err), "the files are not listed yet")
		}
		list()
		for _, m := range nodes {
			c := w.list(m, "main")
			for i, file := range c.Files {
				assert.Equal(t, i < maxDownloads, c.start(file) != nil)
			}
		}
		pass(time.Second)
		download()
		pass(retryAfter)
		assert.Equal(t, commit, w.resolve(mirroring.MainTag))
		assert.Equal(t, maxDownloads, w.published(model.LatestRelease))
		assert.Len(t, w.hub.Requests("/objects/"), maxDownloads)
		assert.Empty(t, w.areas())
		assert.Empty(t, append(nodes[0].Warnings(), nodes[1].Warnings()...))
	})
}

func TestEnsure_DoesNotOverwriteLocalContentThatArrivesMeanwhile(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		commit, resume := w.commit("main", "1"), w.stall("/tree/")
		_, err := w.find(w.start(), "main")
		require.Error(t, err)
		local := &model.PutRequest{Tenant: tenant, Path: repo.Directory() + "f", Body: strings.NewReader("")}
		require.NoError(t, messages.PutError(w.Client.Put(t.Context(), local)))
		resume()
		assert.Empty(t, w.resolve(commit))
	})
}

func TestEnsure_KeepsARevisionThatIsSetMeanwhile(t *testing.T) {
	for revision, before := range map[string]string{"main": "ACTIVATE", "v1": "TAG"} {
		inWorld(t, func(t *testing.T, w *world) {
			m, chosen := w.start(), w.commit("old", "0")
			w.commit(revision, "1")
			w.list(m, chosen)
			w.faults.Store(before, func() error {
				_, err := m.releases(tenant).Activate(t.Context(), repo.Directory(), chosen, nil, "v1")
				return err
			})
			assert.Equal(t, chosen, w.list(m, revision).ID)
		})
	}
}

func TestTransfer_LimitsWhatIsStoredOrArrivingOnAnyNode(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.hub.Commit(repo.Name, "main", files{"f": "11", "arriving": "22", "large": "33", "small": "4"})
		w.settings.MaxBytes = 5
		w.load(w.start(), "main")
		resume, a, b := w.stall("arriving"), w.list(w.start(), "main"), w.list(w.start(), "main")
		a.start(a.Files[0])
		pass(time.Second)
		_, err := w.read(b, "large")
		assert.Equal(t, model.CodeTooLarge, model.CodeOf(err))
		_, err = w.read(b, "small")
		assert.NoError(t, err)
		resume()
		assert.Equal(t, 3, w.published(a.ID))
		assert.Empty(t, w.areas())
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
			assert.Equal(t, result, f.m.retry(t.Context(), func() error { calls++; return result }))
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
			s.whole.Store(&messages.FileRow{SizeBytes: 2 * firstPartBytes, Meta: files{upstream.MetaID: twoParts.Sum}})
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
