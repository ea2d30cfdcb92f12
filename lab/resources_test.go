package lab_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestResourcesListEachStorageOncePerNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 2, nil)
		target.Form()
		rows := target.Must("pve1", "pvesh get /cluster/resources --output-format json")
		for _, id := range []string{"pve1/local", "pve1/local-lvm", "pve2/local", "pve2/local-lvm"} {
			require.Equal(t, 1, strings.Count(rows, `"storage/`+id+`"`), id)
		}
	})
}
