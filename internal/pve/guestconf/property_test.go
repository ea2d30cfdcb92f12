package guestconf_test

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

var (
	driveKey   = regexp.MustCompile(`^(scsi|sata|ide|efidisk|tpmstate|mp|unused)\d+$|^rootfs$`)
	allocation = regexp.MustCompile(`^(\w+):([\d.]+|cloudinit)$`)
	anyMAC     = regexp.MustCompile(`(?:[0-9A-F]{2}:){5}[0-9A-F]{2}`)
	extras     = regexp.MustCompile(`,(size|import-from)=[^,]*`)
)

// model does what Proxmox VE does with an update, traps included: it allocates over a used slot, makes up a MAC
// address that is not sent, and destroys an unused disk that is deleted.
type model struct {
	kind             guest.Kind
	current, pending map[string]string // a pending "" is a deletion
	sizes            map[string]int64  // of the volumes that exist
	serial           int
}

func volumeOf(value string) string { return strings.Split(value, ",")[0] }

func (m *model) config() guestconf.Config {
	var text, pending strings.Builder
	line := func(to *strings.Builder, key, value string) {
		if size := m.sizes[volumeOf(value)]; size > 0 && !strings.HasPrefix(key, "unused") {
			value += fmt.Sprintf(",size=%dM", size>>20)
		}
		fmt.Fprintf(to, "%s: %s\n", key, value)
	}
	deleted := ""
	for key, value := range m.current {
		line(&text, key, value)
	}
	for key, value := range m.pending {
		if value == "" {
			deleted += key + ","
		} else {
			line(&pending, key, value)
		}
	}
	return guestconf.Parse(m.kind, text.String()+"[PENDING]\n"+pending.String()+"delete: "+deleted)
}

// stored is a parameter as the file has it.
func (m *model) stored(key, value string) string {
	m.serial++
	if parts := allocation.FindStringSubmatch(volumeOf(value)); parts != nil && driveKey.MatchString(key) {
		volume, rest := fmt.Sprintf("%s:vm-100-disk-%d", parts[1], m.serial), value[len(parts[0]):]
		if parts[2] == "cloudinit" {
			volume, rest = parts[1]+":vm-100-cloudinit", ",media=cdrom"
		}
		gib, _ := strconv.ParseFloat(parts[2], 64)
		m.sizes[volume], value = max(int64(gib*(1<<30)), 4<<20), volume+rest
	}
	if mac := fmt.Sprintf("BC:24:11:00:%02X:%02X", m.serial/256, m.serial%256); strings.HasPrefix(key, "net") && !anyMAC.MatchString(value) {
		if m.kind == ct {
			return value + ",hwaddr=" + mac
		}
		return strings.Replace(value, ",", "="+mac+",", 1)
	}
	if key == "tags" {
		return strings.Join(slices.Sorted(strings.SplitSeq(strings.ToLower(value), ";")), ";")
	}
	return extras.ReplaceAllString(value, "")
}

// commit puts the pending values into effect, but for those that wait.
func (m *model) commit(waits func(key string) bool) {
	for _, key := range slices.Sorted(maps.Keys(m.pending)) {
		value, old := m.pending[key], volumeOf(m.current[key])
		if waits(key) && value != m.current[key] {
			continue
		}
		if m.sizes[old] > 0 && old != volumeOf(value) {
			n := 0
			for m.current[fmt.Sprint("unused", n)] != "" {
				n++
			}
			m.current[fmt.Sprint("unused", n)] = old
		}
		maps.DeleteFunc(m.current, func(k, v string) bool { return k == key || strings.HasPrefix(k, "unused") && v == volumeOf(value) })
		if delete(m.pending, key); value != "" {
			m.current[key] = value
		}
	}
}

func (m *model) apply(t *rapid.T, e guestconf.Edit, runs bool) {
	for _, key := range e.Delete {
		require.NotContains(t, key, "unused")
		if volume := volumeOf(m.pending[key]); m.sizes[volume] > 0 && volume != volumeOf(m.current[key]) {
			m.serial++
			m.current[fmt.Sprint("unused", 100+m.serial)] = volume
		}
		m.pending[key] = ""
	}
	for _, key := range slices.Sorted(maps.Keys(e.Set)) {
		m.pending[key] = m.stored(key, e.Set[key])
	}
	m.commit(func(key string) bool {
		return runs && (strings.HasPrefix(key, "sata") || key == "cores" || strings.HasPrefix(key, "mp") && m.current[key] != "")
	})
	for _, r := range e.Resize {
		volume := volumeOf(m.current[r.Disk])
		require.Positive(t, m.sizes[volume], "only an attached volume can grow")
		require.GreaterOrEqual(t, guest.ParseSize(r.Size), m.sizes[volume])
		m.sizes[volume] = guest.ParseSize(r.Size)
	}
	for _, v := range e.Destroy {
		key := m.config().Unused(v.ID)
		require.NotEmpty(t, key)
		delete(m.current, key)
		delete(m.sizes, v.ID)
	}
}

// randomTask also returns the slots that it gives up, with their ensure.
func randomTask(t *rapid.T, kind guest.Kind) (string, map[string]string) {
	pick := func(choices ...string) string { return rapid.SampledFrom(choices).Draw(t, "") + "|" }
	task, gone := pick("", "cores = 2", "cores = 4")+pick("", `tags = ["B", "a"]`, "tags = []")+pick("", `memory = "1G"`), map[string]string{}
	block := func(name, slot, body string) {
		switch n := rapid.IntRange(0, 7).Draw(t, slot); {
		case n < 3:
			task += fmt.Sprintf("%s %q {|%s}|", name, slot, body)
		case n == 3 || n == 4 && name != "nic" && name != "cdrom":
			gone[slot] = []string{"absent", "detached"}[n-3]
			task += fmt.Sprintf("%s %q { ensure = %q }|", name, slot, gone[slot])
		}
	}
	space := func() string {
		return pick(`storage = "a"`, `storage = "a"`, `storage = "a"`, `storage = "b"`) +
			pick(`size = "2G"`, `size = "2G"`, `size = "2560M"`, `size = "1G"`) + pick("", "backup = false", "backup = true")
	}
	for _, slot := range []string{"net0", "net1"} {
		block("nic", slot, pick("", `bridge = "vmbr1"`)+pick("", "vlan = 0", "vlan = 5")+pick("", "", "", `mac = "`+mac+`"`)+
			pick("", `address = "dhcp"`, `address = "192.0.2.5/24"|gateway = "192.0.2.1"`))
	}
	if kind == ct {
		for _, slot := range []string{"mp0", "mp1"} {
			block("mount", slot, space()+pick(`path = "/a"`, `path = "/b"`))
		}
		return task + pick("", `rootfs { size = "9G" }`) + pick("", "features = { nesting = true }"), gone
	}
	for _, slot := range []string{"scsi0", "scsi1", "sata0"} {
		block("disk", slot, space()+pick("", "discard = false", "ssd = true")+pick("", "", `image = "a:import/x.raw"`))
	}
	block("cdrom", "ide2", pick("", `image = "a:iso/x.iso"`))
	return task + pick("", "uefi {}") + pick("", "tpm {}") + pick("", `cloud_init { user = "ada" }`), gone
}

func TestRandomEditsLoseNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{kind: rapid.SampledFrom([]guest.Kind{vm, ct}).Draw(t, "kind"), sizes: map[string]int64{}}
		m.current, m.pending = map[string]string{}, map[string]string{}
		first := map[guest.Kind]string{vm: "virtio0", ct: "rootfs"}[m.kind]
		m.current[first] = m.stored("scsi0", "a:8")
		for range 12 {
			env := guestconf.Env{ID: 100, Running: rapid.Bool().Draw(t, "running")}
			if !env.Running {
				m.commit(func(string) bool { return false })
			}
			task, gone := randomTask(t, m.kind)
			want, before, sizes := wanted(t, m.kind, task), m.config(), maps.Clone(m.sizes)
			edit, refusals := guestconf.Compare(before, want, env)
			if len(refusals) > 0 {
				continue
			}
			m.apply(t, edit, env.Running)
			after := m.config()

			for key, value := range before.Next {
				switch volume := volumeOf(value); {
				case sizes[volume] > 0 && gone[key] == "absent":
					require.Zero(t, m.sizes[volume], task)
					delete(sizes, volume)
				case sizes[volume] > 0 && gone[key] == "":
					require.Equal(t, volume, volumeOf(after.Next[key]), task)
				case gone[key] == "":
					require.Contains(t, cmp.Or(after.Next[key], after.Current[key]), anyMAC.FindString(value), task)
				}
			}
			for volume, size := range sizes {
				require.GreaterOrEqual(t, m.sizes[volume], size, "%s after %s", volume, task)
			}
			again, refusals := guestconf.Compare(after, want, env)
			require.Empty(t, refusals, task)
			require.Empty(t, calls(again), task)
			imported(t, after, env)
		}
	})
}
