package simtest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const seedList = "testdata/seeds.txt"

// played sums up the seeds of a suite that passed.
type played struct {
	fired     map[string]int
	seeds     int
	wholeList bool // they are all the suite's seeds in seedList
}

// playSeeds runs play in a subtest for each seed of the calling suite; play returns how often each event fired.
//
// The seeds are those of seedList. If TIERCEL_SEED or TIERCEL_SEEDS is set, they are TIERCEL_SEEDS consecutive seeds
// from TIERCEL_SEED instead. Both default to 1.
func playSeeds(t *testing.T, play func(t *testing.T, seed uint64) map[string]int) played {
	suite, first, count := t.Name(), os.Getenv("TIERCEL_SEED"), os.Getenv("TIERCEL_SEEDS")
	listed := first == "" && count == ""
	var seeds []uint64
	if listed {
		for _, entry := range readSeedList(t) {
			if entry.suite == suite {
				seeds = append(seeds, entry.seeds...)
			}
		}
	} else {
		from := parseSeed(t, cmp.Or(first, "1"))
		seeds = seedRange(from, from+parseSeed(t, cmp.Or(count, "1")))
	}
	require.NotEmpty(t, seeds, "neither %s nor TIERCEL_SEEDS selects a seed", seedList)

	env := ""
	for _, name := range []string{"TIERCEL_ENCODING", "TIERCEL_HARDWARE"} {
		if share := os.Getenv(name); share != "" {
			env += name + "=" + share + " "
		}
	}
	sum := played{fired: map[string]int{}}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("replay with: %sTIERCEL_SEED=%d go test ./actors/simtest -run '^%s$' -v", env, seed, suite)
				}
			})
			for name, n := range play(t, seed) {
				sum.fired[name] += n
			}
			sum.seeds++
		})
	}
	sum.wholeList = listed && sum.seeds == len(seeds)
	t.Logf("%d seeds; fired: %v", sum.seeds, sum.fired)
	return sum
}

// usesStoredIndex reports whether a seed runs on Pebble. One seed of each pair (1 and 2, 3 and 4, ...) does. Which one
// is pseudo-random, so the engine is independent of the choices that suites derive from remainders of the seed.
func usesStoredIndex(seed uint64) bool {
	return rand.NewPCG((seed+1)/2, 0x70656262).Uint64()%2 == seed%2
}

// seedEntry is a line of seedList. Only a seed that has failed has a package and a test.
type seedEntry struct {
	suite     string
	seeds     []uint64
	pkg, test string
}

func readSeedList(t *testing.T) (entries []seedEntry) {
	text, err := os.ReadFile(seedList)
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		switch f := strings.Fields(line); {
		case len(f) == 0 || strings.HasPrefix(line, "#"):
		case len(f) == 2 && strings.Contains(f[1], "-"):
			first, last, _ := strings.Cut(f[1], "-")
			seeds := seedRange(parseSeed(t, first), parseSeed(t, last)+1)
			entries = append(entries, seedEntry{suite: f[0], seeds: seeds})
		case len(f) == 4:
			entries = append(entries, seedEntry{f[0], []uint64{parseSeed(t, f[1])}, f[2], f[3]})
		default:
			t.Fatalf("%s: %q is neither SUITE FIRST-LAST nor SUITE SEED PACKAGE TEST", seedList, line)
		}
	}
	return entries
}

func parseSeed(t *testing.T, text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	require.NoError(t, err)
	return n
}

// seedRange returns the seeds from first up to, but not including, end.
func seedRange(first, end uint64) (seeds []uint64) {
	for seed := first; seed < end; seed++ {
		seeds = append(seeds, seed)
	}
	return seeds
}

// testsOf returns the names of the tests in a directory of the module.
func testsOf(t *testing.T, pkg string) (names []string) {
	files, err := filepath.Glob(filepath.Join("../..", pkg, "*_test.go"))
	require.NoError(t, err)
	declaration := regexp.MustCompile(`\nfunc (Test\w+)\(`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, m := range declaration.FindAllSubmatch(text, -1) {
			names = append(names, string(m[1]))
		}
	}
	return names
}

func TestSeedList_HasEverySuiteAndATestForEveryFailure(t *testing.T) {
	var listed []string
	for _, e := range readSeedList(t) {
		assert.NotEmpty(t, e.seeds, e.suite)
		if !slices.Contains(listed, e.suite) {
			listed = append(listed, e.suite)
		}
		if e.test != "" {
			assert.True(t, slices.Contains(testsOf(t, e.pkg), e.test), "%s has no %s", e.pkg, e.test)
		}
	}
	isStory := func(name string) bool { return !strings.HasSuffix(name, "Seeds") }
	assert.ElementsMatch(t, slices.DeleteFunc(testsOf(t, "actors/simtest"), isStory), listed)
}

func TestSeedList_HalfOfEachRangeRunsOnPebble(t *testing.T) {
	for _, e := range readSeedList(t) {
		others := slices.DeleteFunc(slices.Clone(e.seeds), usesStoredIndex)
		assert.InDelta(t, len(e.seeds), 2*len(others), 1, e.suite)
	}
}
