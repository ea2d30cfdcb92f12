package pkgarchive

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredRecord(t *testing.T) {
	const dir = "/var/lib/pxrun/wayback/12/"
	records := parseRecords(
		dir+`record.json:{"debian":"trixie","newest_kernel":"6.17.2-1-pve","zfs_module":["a"],"zfs_tools":["b"],`+
			`"packages":[{"name":"lib:i386","to":"1:3",`+
			`"old":{"version":"1:2","source":"s","auto":true,"depends":"d","breaks":"b","provides":"p"}}]}`+"\n"+
			dir+"begun:1798531200 6.17.2-1-pve RUN\n"+dir+"unfinished:lib:i386\n",
		"0 "+dir+"back\n7 "+dir+"lib_i386_1_2.deb.sum\n9 "+dir+"cut_1.deb\n")
	entry := Entry{
		Name: "lib:i386", To: "1:3",
		Old: Package{Version: "1:2", Source: "s", Auto: true, Depends: "d", Breaks: "b", Provides: "p"},
	}
	require.Equal(t, []Record{{
		Note:   Note{"trixie", "6.17.2-1-pve", []Entry{entry}, []string{"a"}, []string{"b"}},
		Number: 12, Starts: []Start{{1798531200, "6.17.2-1-pve", "RUN"}}, Archives: []string{entry.File()},
		RollbackBegun: true, unfinished: []string{"lib:i386"}, size: 16,
	}}, records)
	require.Equal(t, dir, records[0].Path()+"/")
}
