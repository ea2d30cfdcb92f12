package frame_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

type simulated struct {
	transport.Conn
	machine *machine.Machine
}

func (s simulated) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	var out, complaints bytes.Buffer
	began := time.Now()
	exit := s.machine.Shell(ctx, c.Script, machine.Proc{Argv: append([]string{"sh"}, c.Argv...), Stdout: &out, Stderr: &complaints})
	return transport.Result{Stdout: out.Bytes(), Exit: exit, Duration: time.Since(began)}, nil
}

func onMachine(t *testing.T, test func(*testing.T, transport.Conn)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := machine.New(machine.Options{Name: "pve1"})
		defer m.Close()
		test(t, simulated{machine: m})
	})
}

func shellRead(name, script string) frame.Read {
	return frame.Read{Name: name, Seconds: 10, Command: "sh -c " + shellescape.Quote(script)}
}

func askAll(ctx context.Context, t *testing.T, conn transport.Conn, reads ...frame.Read) map[string]frame.Answer {
	t.Helper()
	answers, err := frame.Ask(ctx, conn, frame.Command(time.Hour, reads...))
	require.NoError(t, err)
	return maps.Collect(answers.All())
}

func TestScenarioPackingChangesNoAnswer(t *testing.T) {
	reads := []frame.Read{
		{Name: "absent", Seconds: 600, Command: "no-such-program"},
		{Name: "arguments", Seconds: 600, Command: `sh -c 'echo "$#$1"' sh 'a b'`},
		{Name: "file", Seconds: 600, Command: "cat /none", Pmxcfs: true},
	}
	for i, script := range []string{
		`x=1; echo 'a'`, `echo "[$x]"`, `false || exit; echo no`, `for i in 1 2; do exit 3; done`, `f() { exit 4; }; f; echo no`,
		`exec echo a >/dev/null; echo no`, `echo a | exit 5; (exit 6); echo $?`, `cd /proc`, `echo "$PWD"`, `set -f`, `echo /et[c]`,
		`IFS=a`, `x=bab; echo $x`, `exec >/dev/null`, `set -- a; echo $# # note`, `echo $#`, `N=1; exit 250`, `exit 151`,
	} {
		r := shellRead(fmt.Sprint("read", i), script)
		r.Seconds = 600
		reads = append(reads, r)
	}
	for i := range 110 {
		reads = append(reads, frame.Read{Name: fmt.Sprint("many", i), Seconds: 600, Command: fmt.Sprint("echo ", i)})
	}
	compare := func(t *testing.T, conn transport.Conn) {
		t.Helper()
		require.Equal(t, askAll(t.Context(), t, conn, reads...), askAll(t.Context(), t, frame.Packing("pve1", conn), reads...))
	}
	compare(t, testkit.NewLocal(t))
	onMachine(t, compare)
}

func TestPackedReadsShareOneProcess(t *testing.T) {
	a := frame.Read{Name: "a", Seconds: 6000, Command: `sh -c 'read -r pid _ </proc/self/stat; echo $pid; exit 0'`}
	b := a
	b.Name = "b"
	got := askAll(t.Context(), t, frame.Packing("pve1", testkit.NewLocal(t)), a, b)
	require.Regexp(t, `^\d+\n$`, string(got["a"].Text))
	require.Equal(t, got["a"], got["b"])
}

func TestEachPackedReadKeepsItsDeadline(t *testing.T) {
	onMachine(t, func(t *testing.T, conn transport.Conn) {
		began := time.Now()
		got := askAll(t.Context(), t, frame.Packing("pve1", conn),
			shellRead("slow", "sleep 8"), shellRead("slow_too", "sleep 8"), shellRead("hangs", "echo half; sleep 999"),
			shellRead("next", "echo fine"), pmxcfs("before", "echo seen"), pmxcfs("wedged", "sleep 999"), pmxcfs("after", "echo unseen"))
		require.Equal(t, map[string]frame.Answer{
			"slow": answer("", 0), "slow_too": answer("", 0), "hangs": answer("half\n", 124), "next": answer("fine\n", 0),
			"before": answer("seen\n", 0), "wedged": answer("", 124), "after": answer("", 124),
		}, got)
		require.Equal(t, 36*time.Second, time.Since(began).Round(time.Second))
	})
}

func TestAPhaseAsksOnceUnlessItAsksAgain(t *testing.T) {
	onMachine(t, func(t *testing.T, conn transport.Conn) {
		shared := shellRead("shared", "cat /proc/sys/kernel/random/uuid")
		own := shellRead("own", "cat /proc/sys/kernel/random/uuid; :")
		ctx, node := frame.Once(t.Context(), []frame.Read{shared}), frame.Packing("pve1", conn)
		first, second := askAll(ctx, t, node, shared, own), askAll(ctx, t, node, own, shared)
		require.Equal(t, first["shared"], second["shared"])
		require.NotEqual(t, first["own"], second["own"])
		require.NotEqual(t, first["shared"], askAll(ctx, t, frame.Packing("pve2", conn), shared)["shared"])
		require.NotEqual(t, first["shared"], askAll(transport.Afresh(ctx), t, node, shared)["shared"])
		require.NotEqual(t, first["shared"], askAll(ctx, t, node, shared, own)["shared"])
	})
}

func TestAConditionalReadAnswersForAnotherUnlessItIsEmpty(t *testing.T) {
	onMachine(t, func(t *testing.T, conn transport.Conn) {
		always := shellRead("network", "echo asked")
		for script, want := range map[string]string{"echo shared": "shared\n", "true": "asked\n", "echo no; exit 1": "asked\n"} {
			conditional := shellRead("network", script)
			conditional.SameAs = always.Command
			ctx, node := frame.Once(t.Context(), []frame.Read{conditional}), frame.Packing("pve1", conn)
			askAll(ctx, t, node, conditional)
			require.Equal(t, answer(want, 0), askAll(ctx, t, node, always)["network"], script)
		}
	})
}

func TestAWorkerRereadsAFileThatIsBeingReplaced(t *testing.T) {
	for _, command := range []string{"cat /tmp/status", "sh -c 'grep new /tmp/status'"} {
		onMachine(t, func(t *testing.T, conn transport.Conn) {
			replace := shellRead("replace", "cd /tmp; echo new >status.tmp.7; { sleep 0.05; mv status.tmp.7 status; } >/dev/null 2>&1 &")
			got := askAll(t.Context(), t, frame.Packing("pve1", conn), replace, pmxcfs("status", command))
			require.Equal(t, answer("new\n", 0), got["status"])
		})
	}
}

func TestTheLastWorkerReplacesTheShellOfTheScript(t *testing.T) {
	const printGrandparent = `read -r _ _ _ timeout _ </proc/self/stat; read -r _ _ _ parent _ </proc/$timeout/stat; echo $parent`
	caller := shellRead("caller", printGrandparent)
	caller.Seconds = 6000
	skipped := frame.Read{Name: "skipped", Seconds: 20, Command: "echo made", EmptyIf: "true"}
	got := askAll(t.Context(), t, frame.Packing("pve1", testkit.NewLocal(t)), caller, skipped)
	require.Equal(t, map[string]frame.Answer{"caller": answer(fmt.Sprintln(os.Getpid()), 0), "skipped": answer("", 0)}, got)
}

// exitRecorder lists the exit statuses that the connection below Packing sees.
type exitRecorder struct {
	transport.Conn
	exits []int
}

func (e *exitRecorder) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	r, err := e.Conn.Run(ctx, c)
	e.exits = append(e.exits, r.Exit)
	return r, err
}

func TestTheConnectionLearnsOfEveryKilledRead(t *testing.T) {
	hangs, neighbour := shellRead("hangs", "sleep 999"), shellRead("neighbour", "true")
	other := frame.Read{Name: "other", Seconds: 20, Command: "echo fine"}
	for _, reads := range [][]frame.Read{{hangs, other}, {other, hangs}, {hangs, neighbour, other}} {
		onMachine(t, func(t *testing.T, conn transport.Conn) {
			recorder := &exitRecorder{Conn: conn}
			got := askAll(t.Context(), t, frame.Packing("pve1", recorder), reads...)
			require.Len(t, got, len(reads))
			require.True(t, got["hangs"].Hung())
			require.Equal(t, answer("fine\n", 0), got["other"])
			require.Equal(t, transport.ExitKilled, recorder.exits[0])
		})
	}
}

func TestSlowReadsDoNotRepeatTheCommandsAroundThem(t *testing.T) {
	onMachine(t, func(t *testing.T, conn transport.Conn) {
		probe := frame.Command(0, shellRead("slow", "sleep 8"), shellRead("runs", "cat /tmp/runs"))
		probe.Script = "echo ran >>/tmp/runs\n" + probe.Script
		got, err := frame.Ask(t.Context(), frame.Packing("pve1", conn), probe)
		require.NoError(t, err)
		require.Equal(t, answer("ran\n", 0), got.Get("runs"))
	})
}
