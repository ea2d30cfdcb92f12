package updates_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

// childHome makes the test's program act as pxrun, with that home folder.
const childHome = "PXRUN_TEST_CHILD_HOME"

// BenchmarkUpdates reads three nodes with containers that have updates. pxrun runs as a process of its own, so that cpu-ms/op
// does not include the lab. The figure for 500 guests may be twelve times that for 50.
func BenchmarkUpdates(b *testing.B) {
	for _, guests := range []int{50, 500} {
		b.Run(fmt.Sprint(guests), func(b *testing.B) {
			nodes := []string{"pve1", "pve2", "pve3"}
			var l layout
			l.spec.Speed = 10
			l.cluster("prod", nodes...)
			for i := range guests {
				l.debian(nodes[i%len(nodes)], ct(200+i, fmt.Sprint("web", i)), "libc")
			}
			s := newSite(b, l)
			var refreshes sync.WaitGroup
			for i := range guests {
				refreshes.Go(func() { s.refresh(fmt.Sprint("in", 200+i)) })
			}
			refreshes.Wait()
			for _, node := range l.spec.Hosts[:len(nodes)] {
				s.serve(node.Address + ":22")
			}
			program, err := os.Executable()
			require.NoError(b, err)
			var cpu time.Duration
			for b.Loop() {
				child := exec.CommandContext(b.Context(), program, "status", "--updates", "-i", filepath.Join(s.home, "site"))
				child.Env = []string{childHome + "=" + s.home}
				out, _ := child.CombinedOutput()
				require.Equal(b, engine.ExitChanges, child.ProcessState.ExitCode(), "%s", out)
				require.Equal(b, guests, strings.Count(string(out), "\n! ct "), "%s", out)
				cpu += child.ProcessState.UserTime() + child.ProcessState.SystemTime()
			}
			b.ReportMetric(cpu.Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
}

// serve offers an address of the lab as a socket in the home folder.
func (s *site) serve(address string) {
	listener, err := net.Listen("unix", filepath.Join(s.home, address))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { listener.Close() })
	relay := func(to, from net.Conn) {
		io.Copy(to, from)
		to.Close()
	}
	s.controller.Processes.Go(func() {
		for {
			outer, err := listener.Accept()
			if err != nil {
				return
			}
			inner, err := s.controller.Dial(s.t.Context(), "tcp", address)
			if err != nil {
				outer.Close()
				continue
			}
			s.controller.Processes.Go(func() { relay(inner, outer) })
			s.controller.Processes.Go(func() { relay(outer, inner) })
		}
	})
}

func runAsChild(home string) int {
	var out testkit.Transcript
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(home, address))
	}
	code := cli.Main(os.Args[1:], streams(home, dial, &out))
	io.WriteString(os.Stdout, out.String())
	return code
}
