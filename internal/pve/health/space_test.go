package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/stretchr/testify/require"
)

func TestSpace(t *testing.T) {
	boot := func(used, free int64) FileSystem {
		return FileSystem{Mount: "/boot", Total: 100, Used: used, Free: free}
	}
	store := func(kind string, used, full, critical int64) []pve.Finding {
		return Local{}.FullStorage(config.Section{Type: kind, ID: "s"}, StorageUse{"pve1", 100, used}, full, critical)
	}
	for name, test := range map[string]struct {
		found []pve.Finding
		want  string
	}{
		"a file system within its limits": {boot(84, 10).Findings("pve1", 85, 10), ""},
		"too few bytes":                   {boot(50, 9).Findings("pve1", 85, 10), "warning disk:pve1:/boot"},
		"at the percentage":               {boot(85, 10).Findings("pve1", 85, 10), "warning disk:pve1:/boot"},
		"a full file system":              {boot(95, 10).Findings("pve1", 85, 10), "critical disk:pve1:/boot+critical"},
		"a storage within its limit":      {store("dir", 84, 85, 95), ""},
		"a local storage":                 {store("dir", 85, 85, 95), "warning storage_full:pve1:s"},
		"a shared storage":                {store("nfs", 95, 85, 95), "critical storage_full:s+critical"},
		"a low limit keeps the name":      {store("dir", 60, 60, 60), "critical storage_full:pve1:s"},
		"thick LVM":                       {store("lvm", 100, 85, 95), ""},
		"a pool within its limit":         {Pool{Name: "tank", Percent: 94}.Fullness("pve1", 95), ""},
		"a full pool":                     {Pool{Name: "tank", Percent: 95}.Fullness("pve1", 95), "info zfs:pve1:tank:full+2"},
	} {
		got := lists.Map(test.found, func(f pve.Finding) string { return fmt.Sprint(f.Severity, " ", f.Problem().Name()) })
		require.Equal(t, test.want, strings.Join(got, "; "), name)
	}
}
