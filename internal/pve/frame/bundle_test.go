package frame_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func fileReads(paths ...string) (reads []frame.Read) {
	for i, path := range paths {
		reads = append(reads, frame.Read{Name: fmt.Sprint("file", i), Seconds: 600, Command: "cat " + path, Pmxcfs: i > 0})
	}
	return reads
}

func TestBundledFilesKeepTheirBytesAndErrors(t *testing.T) {
	dir := t.TempDir()
	paths := []string{dir + "/missing", dir + "/missing-too", dir}
	for i, text := range []string{"", "no newline", "a\n\n", "\x00\xff", "cat: /proc/1/-: No such file or directory\n"} {
		path := filepath.Join(dir, fmt.Sprint(i))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		paths = append(paths, path)
	}
	conn, reads := testkit.NewLocal(t), fileReads(paths...)
	require.Equal(t, askAll(t.Context(), t, conn, reads...), askAll(t.Context(), t, frame.Packing("pve1", conn), reads...))
}

func TestFilesShareOneCatEvenInsideALargerScript(t *testing.T) {
	probe := frame.Command(0, fileReads("/proc/self/stat", "/missing", "/proc/self/stat")...)
	probe.Script = "true | {\n" + probe.Script + "}\n"
	got, err := frame.Ask(t.Context(), frame.Packing("pve1", testkit.NewLocal(t)), probe)
	require.NoError(t, err)
	pid := func(name string) string { return strings.Fields(string(got.Text(name)))[0] }
	require.Equal(t, pid("file0"), pid("file2"))
}

// withCat replaces cat on a machine. printFile prints the files below /tmp, and all others are missing.
func withCat(t *testing.T, conn transport.Conn, printFile func(ctx context.Context, p *machine.Proc, path string)) transport.Conn {
	t.Helper()
	host, ok := conn.(simulated)
	require.True(t, ok)
	host.machine.Register("cat", func(ctx context.Context, p *machine.Proc) (status int) {
		for _, path := range p.Args() {
			if strings.HasPrefix(path, "/tmp") {
				printFile(ctx, p, path)
			} else if ctx.Err() == nil {
				status = p.Fail(1, "%s: No such file or directory", path)
			}
		}
		return status
	})
	return frame.Packing("pve1", conn)
}

func TestABundledFileThatWasBeingReplacedIsReadAgain(t *testing.T) {
	onMachine(t, func(t *testing.T, conn transport.Conn) {
		replaced := false
		conn = withCat(t, conn, func(_ context.Context, p *machine.Proc, path string) {
			if replaced {
				p.Println("new")
				return
			}
			replaced = true
			p.Fail(1, "%s: No such file or directory", path)
		})
		require.Equal(t, answer("new\n", 0), askAll(t.Context(), t, conn, fileReads("/missing", "/tmp")...)["file1"])
	})
}

func TestABundledFileThatHangsCostsOneTimeLimit(t *testing.T) {
	onMachine(t, func(t *testing.T, conn transport.Conn) {
		conn = withCat(t, conn, func(ctx context.Context, p *machine.Proc, path string) {
			if path != "/tmp/fine" {
				<-ctx.Done()
				return
			}
			p.Println("fine")
		})
		began := time.Now()
		got := askAll(t.Context(), t, conn, fileReads("/tmp/fine", "/tmp/hangs", "/tmp/later")...)
		require.Equal(t, map[string]frame.Answer{"file0": answer("fine\n", 0), "file1": answer("", 124), "file2": answer("", 124)}, got)
		require.Equal(t, 10*time.Minute, time.Since(began).Round(time.Second))
	})
}

func TestACatThatPrintsItsErrorsLastMixesNoFiles(t *testing.T) {
	conn := testkit.NewLocal(t)
	conn.Program(t, "cat", `/bin/cat "$@" 2>/dev/null; /bin/cat "$@" >/dev/null`)
	reads := fileReads("/proc/version", "/proc/sys/kernel/ostype")
	require.Equal(t, answer("Linux\n", 0), askAll(t.Context(), t, frame.Packing("pve1", conn), reads...)["file1"])
}

func TestAReadIsEmptyOnlyIfItsTestHolds(t *testing.T) {
	onMachine(t, func(t *testing.T, conn transport.Conn) {
		read := func(name string, seconds int, test string) frame.Read {
			return frame.Read{Name: name, Seconds: seconds, Command: "echo made", EmptyIf: test}
		}
		reads := []frame.Read{read("a", 10, "true"), read("b", 10, "false"), read("c", 20, "true"), read("d", 20, "! false")}
		want := map[string]frame.Answer{"a": answer("", 0), "b": answer("made\n", 0), "c": answer("", 0), "d": answer("", 0)}
		require.Equal(t, want, askAll(t.Context(), t, conn, reads...))
		require.Equal(t, want, askAll(t.Context(), t, frame.Packing("pve1", conn), reads...))
	})
}
