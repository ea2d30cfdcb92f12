package changelog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const patience = 4 * time.Second

// fakeHost has texts by "WAY WHAT". For all others it hangs.
type fakeHost struct {
	transport.Conn
	survey  string
	texts   map[string]string
	fetches atomic.Int32
}

func (h *fakeHost) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	if c.Script == surveyScript {
		return transport.Result{Stdout: []byte(h.survey)}, nil
	}
	h.fetches.Add(1)
	if text, ok := h.texts[c.Argv[5]+" "+c.Argv[6]]; ok {
		return transport.Result{Stdout: []byte(text)}, nil
	}
	select {
	case <-ctx.Done():
	case <-time.After(patience):
	}
	return transport.Result{Exit: timedOut}, ctx.Err()
}

// read takes updates as "HOST,PACKAGE,FROM,TO".
func read(t *testing.T, conn transport.Conn, wait time.Duration, words string) Report {
	updates := Updates{}
	for word := range strings.FieldsSeq(words) {
		f := strings.Split(word, ",")
		updates.Add(f[0], []module.Version{{Package: f[1], Before: f[2], After: f[3]}})
	}
	r := NewReader(wait)
	r.Read(t.Context(), updates, func(_ context.Context, host string) (transport.Conn, error) {
		if host == "dead" {
			return nil, errors.New("no route")
		}
		return conn, nil
	})
	return r.Report(strings.NewReplacer("hunter2", "***").Replace)
}

func offer(name, version, source string) string {
	return fmt.Sprintf("Package: %s\nSource: %s\nVersion: %s\nSize: 100\n", name, source, version)
}

func outline(s Source) string {
	entries := lists.Map(s.Entries, func(e Entry) string { return e.Version + strings.Join(e.Only, "") })
	return fmt.Sprint(s.Name, s.Versions, entries, s.Missing)
}

func TestEachSourceIsReadOnce(t *testing.T) {
	for name, c := range map[string]struct{ survey, updates, fetch, log, want string }{
		"different old versions": {
			offer("x", "3", "") + offer("libx", "3", "x"), "a,x,1,3 a,libx,1,3 b,x,2,3 b,gone,1,",
			"changelog x=3", "4 3 2 1", "x[{1 3 [a]} {2 3 [b]}] [3 2a]",
		},
		"the source has other numbers": {
			offer("dm", "2:1.9", "lvm (5)") + "Has: installed dm 2:1.7 lvm 3\n", "a,dm,2:1.7,2:1.9",
			"changelog dm=2:1.9", "5 4 3 2", "lvm[{3 5 [a]}] [5 4]",
		},
		"only rebuilt": {offer("x", "3+b2", "x (3)"), "a,x,3+b1,3+b2", "", "", "x[{3 3 [a]}] []"},
		"an archive with an epoch": {
			offer("x", "1:3", "") + "Archive: /x_1%3a3_i386.deb\n", "a,x:i386,1:2+b1,1:3",
			"archive /x_1%3a3_i386.deb", "1:3 1:2", "x[{1:2 1:3 [a]}] [1:3]",
		},
		"a signed kernel of a new series": {
			offer("image", "6.17.4-2", "proxmox-kernel-signed-6.17 (6.17.4+2)") + offer("proxmox-kernel-6.17", "6.17.4-2", "") +
				"Has: installed k1 6.14.8-1 proxmox-kernel-6.14 6.14.8-1\n" +
				"Has: installed k2 6.14.8-2 proxmox-kernel-signed-6.14 6.14.8+2\n",
			"a,image,,6.17.4-2 a,proxmox-kernel-6.17,,6.17.4-2", "changelog image=6.17.4-2",
			"6.17.4+2 6.17.4-1 6.14.8-2 6.14.8-1", "proxmox-kernel-6.17[{6.14.8-2 6.17.4-2 [a]}] [6.17.4-2 6.17.4-1]",
		},
		"downgrade":     {offer("x", "3", ""), "a,x,3,1", "changelog x=3", "3 2 1", "x[{3 1 [a]}] [3 2]"},
		"one dead host": {offer("x", "2", ""), "dead,x,1,2 z,x,1,2", "changelog x=2", "2 1", "x[{1 2 [dead z]}] [2]"},
		"no host":       {"", "dead,x,1,2", "", "", "x[{1 2 [dead]}] []no route"},
	} {
		h := &fakeHost{survey: c.survey, texts: map[string]string{c.fetch: history(c.log)}}
		assert.Equal(t, []string{c.want}, lists.Map(read(t, h, patience, c.updates).Sources, outline), name)
		assert.LessOrEqual(t, int(h.fetches.Load()), 1, name)
	}
}

func TestAServerThatHangsCostsOneWait(t *testing.T) {
	for _, mirrorHangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{texts: map[string]string{}}
			var updates []string
			for i := range 300 {
				name, server := fmt.Sprint("p", i), "silent"
				if i%2 == 0 {
					server = "good"
					h.texts["changelog "+name+"=2"] = history("2 1")
				} else if !mirrorHangs {
					h.texts["download "+name+"=2"] = ""
				}
				h.survey += offer(name, "2", "") + "Address: 'https://" + server + "/x' " + name + ".changelog\n"
				updates = append(updates, "a,"+name+",1,2 b,"+name+",1,2")
			}
			start, reasons := time.Now(), map[string]int{}
			for _, s := range read(t, h, patience, strings.Join(updates, " ")).Sources {
				reasons[s.Missing]++
			}
			assert.Equal(t, 150, reasons[""])
			assert.Positive(t, reasons["silent: the request timed out"])
			assert.LessOrEqual(t, time.Since(start), patience*3/2)
			assert.True(t, mirrorHangs || time.Since(start) == patience)
		})
	}
}

func TestWhatIsCutStillCounts(t *testing.T) {
	huge := upload("3", "low", "hunter2"+strings.Repeat("w", 9000)+strings.Repeat("\n  x", 9000))
	r := read(t, &fakeHost{survey: offer("a", "3", "") + offer("z", "3", ""), texts: map[string]string{
		"changelog a=3": history("3 2"),
		"changelog z=3": huge + upload("2", "HIGH", "CVE-2026-1000") + upload("1", "critical", "CVE-2020-1000"),
	}}, patience, "h,a,1,3 h,z,1,3")
	assert.Equal(t, "high", r.Urgency)
	assert.Equal(t, []string{"CVE-2026-1000"}, r.CVEs)
	require.Equal(t, "z", r.Sources[0].Name)
	assert.Equal(t, 7002, r.Sources[0].OmittedLines)
	assert.Regexp(t, `^\* \*\*\*w{395}…$`, r.Sources[0].Entries[0].Lines[0])
	assert.True(t, r.Sources[1].Incomplete)
}
