//go:build e2e

package kinds_test

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/test/internal/vm"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"
)

var (
	holdMachine  = flag.Bool("hold", false, "keep the emulated machine after its script, until an interrupt")
	heldMachine  = flag.String("machine", "", "use the emulated machine that is held in this folder")
	firstSection = flag.String("from", "", "skip the steps and scripts before this section")
)

func TestOnARealKernel(t *testing.T) {
	image, err := vm.Build(t.Context(), t.Logf)
	if err != nil {
		t.Fatal(err)
	}
	eachMachineScript(t, func(t *testing.T, archive *txtar.Archive) {
		c := newRealChassis(t, image)
		tellBeside(c, c.site, "real/", sectionsFrom(t, archive.Files))
	})
	eachFallback(t, image)
}

func newRealChassis(t *testing.T, image vm.Image) realChassis {
	m := machineFor(t, image)
	require.NoError(t, m.Copy(t.Context(), "testdata/machine/root"))
	s := &site{t: t, emulated: m, dir: t.TempDir(), home: t.TempDir()}
	require.NoError(t, os.Symlink(filepath.Join(m.Dir, "key"), s.key()))
	require.NoError(t, os.Symlink(m.Dir, filepath.Join(s.home, ".ssh")))
	s.inventory = fmt.Sprintf(`cluster "lab" {
  ssh {
    user          = "root"
    identity_file = %q
  }
  node "pve1" { address = "192.0.2.11" }
}
`, s.key())
	return realChassis{s, m}
}

func machineFor(t *testing.T, image vm.Image) *vm.Machine {
	if *heldMachine != "" {
		m, err := vm.Attach(t.Context(), *heldMachine)
		require.NoError(t, err)
		return m
	}
	m, err := image.Start(t.Context())
	require.NoError(t, err)
	t.Cleanup(m.Stop)
	if *holdMachine {
		t.Logf("process %d holds -machine %s\n%s", os.Getpid(), m.Dir, shellescape.QuoteCommand(m.Login()))
		t.Cleanup(func() {
			t.Log("the script has ended, and the machine is held")
			interrupts := make(chan os.Signal, 1)
			signal.Notify(interrupts, os.Interrupt, syscall.SIGTERM)
			<-interrupts
		})
	}
	return m
}

// sectionsFrom obeys -from. Sections that only describe the site stay.
func sectionsFrom(t *testing.T, all []txtar.File) (kept []txtar.File) {
	reached := *firstSection == ""
	for _, section := range all {
		reached = reached || section.Name == *firstSection
		describes := slices.Contains([]string{"site.hcl", "node.hcl", "base.hcl", "env"}, section.Name)
		if reached || describes || strings.HasPrefix(section.Name, "files/") {
			kept = append(kept, section)
		}
	}
	require.True(t, reached, "there is no section %s", *firstSection)
	return kept
}

type realChassis struct {
	*site
	m *vm.Machine
}

func (c realChassis) pull(p part, name string) func() {
	move := func(script string, in bool) {
		if script == "" {
			require.NoError(c.t, c.m.Plug(c.t.Context(), name, in))
		} else {
			c.shell("set -- " + shellescape.Quote(name) + "\n" + script)
		}
	}
	move(p.pull, false)
	return func() { move(p.plug, true) }
}

func (c realChassis) restart(cutPower bool) {
	old := strings.TrimSpace(c.shell("cat /proc/sys/kernel/random/boot_id"))
	if cutPower {
		require.NoError(c.t, c.m.CutPower(c.t.Context()))
	} else {
		require.NoError(c.t, c.m.Reboot(c.t.Context()))
	}
	require.NoError(c.t, c.m.AwaitBoot(c.t.Context(), old))
}
