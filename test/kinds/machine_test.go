package kinds_test

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"
)

// part is something that a script can pull out, and plug in again.
type part struct {
	// fault is what the lab has while it is out.
	fault func(name string) lab.Fault
	// pull and plug are scripts for the emulated machine, with the name in $1. Without them QEMU does it.
	pull, plug string
}

var parts = map[string]part{
	"path": {
		fault: func(string) lab.Fault { return lab.Fault{Kind: "lun-path", Target: "pve1"} },
		pull:  `ip -n nas rule add from "$1" blackhole`,
		plug:  `ip -n nas rule del from "$1" blackhole`,
	},
	"server": {
		fault: func(string) lab.Fault { return lab.Fault{Kind: "power-off", Target: "nas"} },
		pull:  "ip -n nas rule add ipproto tcp sport 2049 blackhole",
		plug:  "ip -n nas rule del ipproto tcp sport 2049 blackhole",
	},
	"disk": { // the last one of the pool tank
		fault: func(string) lab.Fault { return lab.Fault{Kind: "zfs-pool", Target: "pve1", Value: "tank:degraded"} },
	},
	"cable": {
		fault: func(nic string) lab.Fault { return lab.Fault{Kind: "bond-member", Target: "pve1", Value: nic} },
	},
}

// chassis is what a person does who stands beside pve1.
type chassis interface {
	pull(p part, name string) (plug func())
	// restart returns when the node has booted.
	restart(cutPower bool)
}

func TestMachineScripts(t *testing.T) {
	t.Parallel()
	eachMachineScript(t, func(t *testing.T, archive *txtar.Archive) {
		wanted := needsOf(archive)
		for _, name := range wanted {
			if strings.HasPrefix(name, "real: ") {
				t.Skip(name)
			}
		}
		synctest.Test(t, func(t *testing.T) {
			s := newFittedSite(t, 1, wanted, likeTheMachine)
			defer s.close()
			tellBeside(labChassis{s}, s, "lab/", archive.Files)
		})
	})
}

func eachMachineScript(t *testing.T, run func(*testing.T, *txtar.Archive)) {
	files, err := filepath.Glob("testdata/machine/*.txtar")
	require.NoError(t, err)
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			t.Parallel()
			archive, err := txtar.ParseFile(file)
			require.NoError(t, err)
			run(t, archive)
		})
	}
}

// likeTheMachine gives a lab the hardware of the emulated machine.
func likeTheMachine(spec *lab.Spec, formed *lab.Formed) {
	*formed = lab.Formed{}
	node := &spec.Hosts[0]
	node.MemoryMiB = 2048
	for i := 1; i <= 6; i++ {
		node.Disks = append(node.Disks, disk.Spec{ID: fmt.Sprint("scsi-0QEMU_QEMU_HARDDISK_D", i), Size: 4 << 30})
	}
	front := map[int][]netip.Prefix{0: {netip.MustParsePrefix("192.0.2.0/24")}}
	node.NICs = []hardware.NIC{
		{Name: "nic0", Networks: front}, {Name: "nic1", Networks: front}, {Name: "nic2", Networks: front},
		{Name: "nic3"}, {Name: "nic4"},
	}
	exports := []storage.Export{{Kind: "nfs", Name: "/export/archive"}, {Kind: "nfs", Name: "/export/backup"}}
	spec.Hosts = append(spec.Hosts, lab.HostSpec{Name: "nas", Address: "192.0.2.9", Exports: exports})
}

type labChassis struct{ *site }

func (c labChassis) pull(p part, name string) func() { return c.withFault(p.fault(name)) }

func (c labChassis) restart(cutPower bool) {
	if cutPower {
		c.withFault(lab.Fault{Kind: "power-off", Target: "pve1"})()
	} else {
		c.lab.Machine("pve1").Reboot()
	}
	<-time.After(5 * time.Minute)
}

// machineStory is a story that can also touch the hardware.
type machineStory struct {
	story
	chassis
	pulled map[string]func()
}

// tellBeside carries out the sections that are for both sides, and those with the prefix of one.
func tellBeside(c chassis, site *site, side string, sections []txtar.File) {
	s := machineStory{story: story{site: site, fewImports: true}, chassis: c, pulled: map[string]func(){}}
	s.declare("")
	began := time.Now()
	for _, section := range sections {
		name := strings.TrimPrefix(section.Name, side)
		if strings.HasPrefix(name, "lab/") || strings.HasPrefix(name, "real/") {
			continue
		}
		s.t.Logf("%6s %s", time.Since(began).Round(time.Second), name)
		s.section(name, string(section.Data))
	}
	s.noSecretIsStored()
}

func (s *machineStory) section(name, text string) {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	switch name {
	case "reboot", "power-cut":
		s.restart(name == "power-cut")
		if s.last != "" {
			s.declare(s.last)
			s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
		}
	case "pull":
		for _, line := range lines {
			kind, which, _ := strings.Cut(line, " ")
			require.Contains(s.t, parts, kind)
			s.pulled[line] = s.pull(parts[kind], which)
		}
	case "plug":
		for _, line := range lines {
			require.Contains(s.t, s.pulled, line)
			s.pulled[line]()
		}
	case "health":
		s.awaitHealth(lines)
	case "pxrun":
		words := strings.Fields(lines[0])
		code, err := strconv.Atoi(words[0])
		require.NoError(s.t, err)
		out := s.expect(code, append(words[1:], "-i", s.dir)...)
		require.Empty(s.t, unmatched(lines[1:], out), out)
	default:
		s.story.section(name, s.withWipeTokens(text))
	}
}

// withWipeTokens replaces the word WIPE_TOKENS in a step by what its refusals offer, as a person would.
func (s *machineStory) withWipeTokens(tasks string) string {
	const word = "WIPE_TOKENS"
	if !strings.Contains(tasks, word) {
		return tasks
	}
	s.declare(strings.ReplaceAll(tasks, word, ""))
	out := s.expect(6, "plan", "site", "-i", s.dir)
	offered := regexp.MustCompile(`"/dev/\S+" = "\S+"`).FindAllString(strings.Join(strings.Fields(out), " "), -1)
	require.NotEmpty(s.t, offered, out)
	return strings.ReplaceAll(tasks, word, strings.Join(slices.Compact(slices.Sorted(slices.Values(offered))), ", "))
}

// awaitHealth asks several times: a kernel needs a while to miss a part.
func (s *machineStory) awaitHealth(patterns []string) {
	var out string
	for range 8 {
		_, out = s.run("status", "--timeout", "3m", "-i", s.dir)
		// A node that was not read lacks every finding.
		read := strings.Contains(out, "standalone") || strings.Contains(out, " fresh ")
		if read && len(unmatched(patterns, out)) == 0 {
			return
		}
		<-time.After(5 * time.Second)
	}
	s.t.Fatalf("status does not match %q:\n%s", patterns, out)
}

// unmatched are the patterns that a text lacks, and those after a "!" that it has.
func unmatched(patterns []string, text string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(line string) bool {
		pattern, unwanted := strings.CutPrefix(line, "!")
		return regexp.MustCompile("(?m)"+pattern).MatchString(text) != unwanted
	})
}
