package config

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLoad_DisksComeFromFlagsTheEnvironmentOrAList(t *testing.T) {
	const b = "/b,type=hdd,capacity=4TiB"
	check := func(s Server, err error) {
		require.NoError(t, err)
		assert.Equal(t, []Disk{{Path: "/a"}, {"/b", "hdd", 4 << 40}}, s.Disks)
	}
	check(load(t, "disk: /c\n", nil, "--disk", "/a/", "--disk", b))
	check(load(t, "", []string{"TIERCEL_DISK=/a; " + b}))
	check(load(t, "disk:\n  - /a\n  - "+b+"\n", nil))
	for _, wrong := range []string{"/a,/b", "/a;/a", "/a,type=tape", "/a,capacity=1", ",type=hdd", "tiercel-data"} {
		_, err := load(t, "", nil, "--disk", wrong)
		assert.ErrorContains(t, err, "disk (--disk)", wrong)
	}
}
