package packages

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	oldKernel, goodKernel, badKernel, fixedKernel = "6.14.8-2-pve", "6.17.2-1-pve", "6.17.4-1-pve", "6.17.10-1-pve"

	series = "proxmox-kernel-6.17"
)

func image(kernel string) string { return "proxmox-kernel-" + kernel + "-signed" }

// rolledBack has taken lib from 3.0 back to 1.0, and badKernel to goodKernel.
func rolledBack() Rejections {
	lib := Rejection{Package: "lib", Good: "1.0", Between: []string{"2.0"}, Version: "3.0", Run: "r1"}
	return Rejections{}.With(Rejections{lib, RejectKernel(goodKernel, badKernel)})
}

func installs(sim Simulation) string {
	return strings.Join(lists.Map(sim.Installs, func(c Change) string { return c.Name + "=" + c.To }), " ")
}

func TestStoredRejections(t *testing.T) {
	const own = `{"package":"lib","version":"3.0","good":"1.0","between":["2.0"],"run":"r1","serial":1}` + "\n"
	const shared = `{"package":"lib","version":"3.0","cluster":"staging","allowed":true,"serial":2}` + "\n"
	for text, want := range map[string]string{"": own, own: own, shared: shared, "{": "", `{"package":"*"}`: ""} {
		all, err := parseRejected(frame.Of(map[string]frame.Answer{
			"rejected": {Text: []byte(own)}, "rejected_shared": {Text: []byte(text)},
		}))
		assert.Equal(t, want, all.Text())
		assert.Equal(t, want == "", err != nil, text)
	}
	b := Boot{Running: "e"}
	b.parseNotes([]byte("/var/lib/pxrun/kernel-stay:kernels a b\n/var/lib/pxrun/kernel-stay:before c\n" +
		"/var/lib/pxrun/kernel-stay:done\n/var/lib/pxrun/wayback/10/begun:1800000010 d r2\n" +
		"/var/lib/pxrun/wayback/11/begun:1800000011 e r3\n/var/lib/pxrun/wayback/9/begun:1800000009 c r1\n"))
	assert.Equal(t, Stay{Kernels: []string{"a", "b"}, Before: "c", Done: true}, b.Stay)
	assert.Equal(t, "d", b.WayBack)
}

func TestWhatIsRejectedAndAllowed(t *testing.T) {
	for word, want := range map[string]bool{
		"lib=1.0": false, "lib=2.5": true, "lib=3.0": true, "lib=3.0+b1": false, "lib=1:1.0": false, "lib=": false,
		series + "=6.17.3-1": true, "proxmox-headers-6.17.4-1-bpo12-pve=6.17.4-1~bpo12+1": true,
		image(fixedKernel) + "=6.17.10-1": false, "proxmox-kernel-helper=6.17.4-1": false,
	} {
		name, version, _ := strings.Cut(word, "=")
		assert.Equal(t, want, rolledBack().Has(name, version), word)
	}
	for word, want := range map[string][2]bool{
		"all": {}, "": {true, true}, "lib=4.0": {true, true}, image(fixedKernel): {true, true},
		"lib": {false, true}, "lib=3.0": {false, true}, "r1": {false, true},
		"kernel": {true, false}, series: {true, false}, image(badKernel): {true, false}, badKernel: {true, false},
	} {
		left := rolledBack().Allow([]string{word}).Merge(rolledBack())
		assert.Equal(t, want, [2]bool{left.Has("lib", "3.0"), left.HasKernel(badKernel)}, word)
		assert.True(t, left.With(rolledBack()).Has("lib", "3.0"), "it is taken back again")
	}
}

func TestAFollowerInherits(t *testing.T) {
	all := []string{"all"}
	heir := Rejections{}.Inherit("staging", rolledBack())
	again := Rejections{{Package: "lib", Version: "3.0", Run: "r2"}}
	for name, c := range map[string]struct {
		own, theirs Rejections
		rejected    bool
	}{
		"new":                 {nil, rolledBack(), true},
		"they do not answer":  {heir, nil, true},
		"allowed there":       {heir, rolledBack().Allow(all), false},
		"allowed here":        {heir.Allow(all), rolledBack(), false},
		"taken back again":    {heir.Allow(all), again, true},
		"taken back here too": {heir.With(again), rolledBack().Allow(all), true},
	} {
		assert.Equal(t, c.rejected, c.own.Inherit("staging", c.theirs).Has("lib", "3.0"), name)
	}
}

func TestNoTermsBringARejectedVersion(t *testing.T) {
	set := []Change{{Name: "app", From: "1", To: "2"}, {Name: "lib", From: "1.0", To: "3.0"}}
	tested := &Tested{Versions: map[string]string{"lib": "3.0", image(badKernel): "6.17.4-1"}}
	for name, c := range map[string]struct {
		terms   Constraints
		offered string
	}{
		"apt does not know": {Constraints{}, "2.5"},
		"a resumed run":     {Constraints{Pinned: true, Set: set}, "4.0"},
		"another has it":    {Constraints{Tested: tested}, "4.0"},
	} {
		s := State{Versions: map[string]string{"app": "1", "lib": "1.0"}, Boot: Boot{Rejected: rolledBack()}}
		s.Upgrade.Installs = []Change{set[0], {Name: "lib", From: "1.0", To: c.offered}}
		assert.Equal(t, Pins{"app": "2", "lib": "1.0"}, s.Under(c.terms).Pins(nil), name)
	}
}

func TestARejectedVersionIsNoLag(t *testing.T) {
	node := func(version string) Node {
		boot := Boot{Rejected: Rejections{Reject("pve-manager", "9.2", "9.3")}}
		return Node{version, State{Versions: map[string]string{"pve-manager": version}, Boot: boot}}
	}
	assert.Empty(t, Lags([]Node{node("9.3"), node("9.2")}, nil))
	assert.Len(t, Lags([]Node{node("9.3"), node("9.2"), node("9.1")}, nil), 1)
}

func TestRealAptKeepsToTheRejections(t *testing.T) {
	needing := func(name, version, needs string) string {
		return strings.Replace(offer(name, version), "Size", "Depends: "+needs+"\nSize", 1)
	}
	listed := offer("lib", "2.0") + offer("lib", "3.0") + offer("other", "2") + needing("app", "2", "lib (>= 3.0)") +
		needing(series, "6.17.4-1", image(badKernel)) + offer(image(badKernel), "6.17.4-1")
	h := newAptRoot(t)
	for name, c := range map[string]struct{ lib, more, verb, want string }{
		"only the rest":   {"1.0", "", "dist-upgrade", "other=2 [app]"},
		"a newer version": {"1.0", offer("lib", "4.0"), "dist-upgrade", "app=2 lib=4.0 other=2 []"},
		"still installed": {"3.0", "", "install lib app", "app=2 []"},
		"latest":          {"1.0", "", "install lib " + series, " []"},
	} {
		versions := map[string]string{"app": "1", "other": "1", "lib": c.lib, series: "6.17.2-1"}
		var status strings.Builder
		for name, version := range versions {
			status.WriteString(have(name, version, "install"))
		}
		h.write(statusOfRoot, status.String())
		h.write(listOfRoot, listed+c.more)
		h.write(RejectedPins, rolledBack().Preferences(versions))
		const get = "apt-get -s -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= "
		r, err := h.Run(t.Context(), transport.Command{Script: get + c.verb})
		require.NoError(t, err)
		sim, err := ParseSimulation(r.Out())
		require.NoError(t, err, "%s: %s", name, r.Stderr)
		assert.Equal(t, c.want, fmt.Sprint(installs(sim), " ", sim.KeptBack), name)
		assert.Empty(t, sim.Removes, name)
	}
}

func TestTheLastingPin(t *testing.T) {
	stays := Stay{Kernels: []string{goodKernel}, Done: true}
	displaced := Stay{Kernels: stays.Kernels, Before: badKernel}
	fixed, allowed := []string{fixedKernel}, rolledBack().Allow([]string{"kernel"})
	for name, c := range map[string]struct {
		boot Boot
		pin  string
		ours bool
	}{
		"installed, not booted":   {Boot{Running: goodKernel}, goodKernel, true},
		"it runs there":           {Boot{Running: badKernel}, "", false},
		"a rollback was cut":      {Boot{Running: badKernel, Stay: stays}, goodKernel, true},
		"the next good kernel":    {Boot{Pin: goodKernel, Stay: displaced, Kernels: fixed, Initramfs: fixed}, "", false},
		"that is half installed":  {Boot{Pin: goodKernel, Stay: stays, Kernels: fixed}, goodKernel, true},
		"allowed":                 {Boot{Pin: goodKernel, Stay: stays, Rejected: allowed}, "", false},
		"the admin's pin returns": {Boot{Pin: goodKernel, Stay: displaced, Rejected: allowed}, badKernel, false},
		"the admin's pin":         {Boot{Pin: goodKernel, Kernels: fixed, Initramfs: fixed}, goodKernel, false},
		"the admin has moved it":  {Boot{Pin: oldKernel, Stay: stays}, oldKernel, false},
		"a fallback is armed":     {Boot{Running: goodKernel, Stay: Stay{FallbackReboot: true}}, "", false},
	} {
		b := c.boot
		b.Kernels = append([]string{oldKernel, goodKernel, badKernel}, b.Kernels...)
		b.Initramfs = append(b.Initramfs, b.Kernels[:3]...)
		b.Rejected = b.Rejected.Merge(rolledBack())
		b = b.WithCorrectedPin()
		assert.Equal(t, c.pin, b.Pin, name)
		assert.Equal(t, c.ours, b.HasLastingPin(), name)
		assert.True(t, b.SamePinAndLoader(b.WithCorrectedPin()), name)
	}
}

func TestWhichKernelsStay(t *testing.T) {
	old := []string{oldKernel}
	for name, c := range map[string]struct {
		state   State
		meta    string
		removed []string
		refused bool
	}{
		"plain":               {State{}, "6.17.4-1", old, false},
		"pinned":              {State{Boot: Boot{Pin: oldKernel}}, "6.17.4-1", nil, true},
		"pinned once":         {State{Boot: Boot{OneShotPin: oldKernel}}, "6.17.4-1", nil, true},
		"the way back":        {State{Boot: Boot{WayBack: oldKernel}}, "6.17.4-1", nil, true},
		"selected":            {State{Boot: Boot{Selected: old}}, "6.17.4-1", nil, false},
		"held":                {State{Held: []string{image(oldKernel)}}, "6.17.4-1", nil, false},
		"the newest":          {State{}, "6.17.2-1", old, false},
		"rejected":            {State{Boot: Boot{Rejected: rolledBack()}}, "6.17.2-1", []string{oldKernel, badKernel}, false},
		"its series needs it": {State{Boot: Boot{Rejected: rolledBack()}}, "6.17.4-1", old, false},
	} {
		s := c.state
		s.Boot.Running, s.Boot.Kernels = goodKernel, []string{oldKernel, goodKernel, badKernel}
		s.Versions = map[string]string{series: c.meta, "proxmox-kernel-6.14": "6.14.8-2"}
		for _, kernel := range s.Boot.Kernels {
			s.Versions[image(kernel)] = strings.TrimSuffix(kernel, "-pve")
		}
		assert.Equal(t, c.removed, s.OldKernels().Names(), name)
		s.Upgrade.Removes = []Change{{Name: image(oldKernel)}}
		assert.Equal(t, c.refused, len(s.removals(Limits{Removals: []string{image(oldKernel)}})) > 0, name)
	}
}
