package checklist

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/storage"
)

func (r *run) storageConfig() []pvetool.Section {
	all := pvetool.ParseSections(r.read("/etc/pve/storage.cfg"))
	slices.SortFunc(all, func(a, b pvetool.Section) int { return strings.Compare(a.ID, b.ID) })
	return all
}

func listed(list, word string) bool { return slices.Contains(strings.Split(list, ","), word) }

func (r *run) enabled(s pvetool.Section) bool {
	disable, set := s.Values["disable"]
	return (!set || disable == "0") && (s.Values["nodes"] == "" || listed(s.Values["nodes"], r.Cluster.Name()))
}

// storages checks the storages and returns the active ones.
func (r *run) storages(ctx context.Context, guests []localGuest) (active []pvetool.Section) {
	all := r.storageConfig()
	for _, s := range all {
		switch {
		case s.Type == "glusterfs":
			r.logIf(!r.upgraded, fail, "found 'glusterfs' storage '%s'", s.ID)
			r.logIf(!r.upgraded, fail, "Starting with Proxmox VE 9, native GlusterFS support will end.")
		case !r.enabled(s):
			r.log(skip, "storage '%s' disabled.", s.ID)
		case r.Storage.Usable(ctx, r.Cluster, s.ID) != nil:
			r.log(warn, "storage '%s' enabled but not active!", s.ID)
		default:
			r.log(pass, "storage '%s' enabled and active.", s.ID)
			active = append(active, s)
		}
	}
	r.contentTypes(all, guests)
	r.contentFolders(active)
	if missing := r.missingKeyrings(); missing != nil {
		r.log(notice, "Starting with PVE 9, externally managed RBD storages require that the 'keyring' option is configured\n\n"+
			"\t/usr/share/pve-manager/migrations/pve-rbd-storage-configure-keyring\n")
		r.log(fail, "The Ceph configuration of the following externally managed RBD storages needs to be updated:\n\t%s", strings.Join(missing, ", "))
	}
	return active
}

var guestVolume = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([\w.-]+):(?:\d+/)?(?:vm|base|subvol)-\d+-[^,]+`)
})

func (r *run) contentTypes(all []pvetool.Section, guests []localGuest) {
	contents := map[string]string{"local": ""}
	for _, s := range all {
		contents[s.ID] = s.Values["content"]
		r.logIf(contents[s.ID] == "none" && listed("lvm,lvmthin,zfspool", s.Type) && s.Values["shared"] != "1" && r.enabled(s),
			fail, "storage '%s' does not support configured content type 'none'", s.ID)
	}
	misplaced := false
	for _, g := range guests {
		needed := map[string]string{vm: "images", ct: "rootdir"}[g.kind]
		for _, key := range slices.Sorted(maps.Keys(g.Values)) {
			volume := guestVolume().FindStringSubmatch(g.Values[key])
			if volume == nil {
				continue
			}
			content, known := contents[volume[1]]
			r.logIf(!known, warn, "%s - volume '%s' (in config) - storage does not exist!", g, volume[0])
			if content != "" && !listed(content, needed) {
				misplaced = true
				r.log(warn, "%s - volume '%s' (in config) - storage does not have content type '%s' configured.", g, volume[0], needed)
			}
		}
	}
	r.logIf(misplaced, warn, "Proxmox VE enforces stricter content type checks")
}

func (r *run) contentFolders(active []pvetool.Section) {
	reused := false
	for _, s := range active {
		folders := storage.ContentFolders(s)
		for _, dir := range slices.Sorted(maps.Keys(folders)) {
			if types := folders[dir]; len(types) > 1 {
				reused = true
				r.log(warn, "storage '%s' uses directory %s for multiple content types (%s).", s.ID, dir, strings.Join(types, ", "))
			}
		}
	}
	r.logIf(reused && !r.upgraded, fail, "re-using directory for multiple content types")
	r.logIf(reused && r.upgraded, fail, "reusing directory for multiple content types")
}

const cephSecrets = "/etc/pve/priv/ceph/" //nolint:gosec // a folder

// missingKeyrings lists the external RBD storages whose configuration does not name their keyring.
func (r *run) missingKeyrings() (ids []string) {
	for _, s := range r.storageConfig() {
		if s.Type != "rbd" || s.Values["monhost"] == "" {
			continue
		}
		keyring := cephSecrets + s.ID + ".keyring"
		switch named := cephGlobals(r.read(cephSecrets + s.ID + ".conf"))["keyring"]; {
		case named != "":
			r.logIf(named != keyring, warn, "storage %s: keyring option configured (%s), but different from the expected value", s.ID, named)
		case !r.exists(keyring):
			r.log(notice, "skipping storage %s: keyring file %s does not exist", s.ID, keyring)
		default:
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// configureKeyrings is pve-rbd-storage-configure-keyring. Like the real one, it exits 0 after a failure.
func (r *run) configureKeyrings(context.Context) int {
	for _, id := range r.missingKeyrings() {
		base := cephSecrets + id
		before, after, _ := strings.Cut(r.read(base+".conf"), "[global]\n")
		text := before + "[global]\n\tkeyring = " + base + ".keyring\n" + after
		if err := r.p.View().WriteFile(base+".conf", []byte(text), 0o600); err != nil {
			r.log(fail, "could not ensure that 'keyring' option is set for storage '%s': %v", id, err)
			continue
		}
		r.log(pass, "updated:\n\t%s", id)
	}
	return 0
}

var thinCheck = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^\s*thin_check_options\b[^#\n]*`)
})

func (r *run) lvm(active []pvetool.Section) {
	found, severity, where := false, notice, "reside on local storage"
	for _, s := range active {
		if len(r.autoactivated(s)) == 0 {
			continue
		}
		found = true
		r.log(notice, "storage '%s' has guest volumes with autoactivation enabled", s.ID)
		if s.Values["shared"] == "1" {
			severity, where = warn, "are on shared LVM storages"
		}
	}
	r.logIf(found, severity, "Starting with PVE 9, autoactivation will be disabled; volumes %s\n\n\t/usr/share/pve-manager/migrations/pve-lvm-disable-autoactivation\n", where)
	options := thinCheck().FindString(r.read("/etc/lvm/lvmlocal.conf") + r.read("/etc/lvm/lvm.conf"))
	r.logIf(options != "" && !strings.Contains(options, "--clear-needs-check-flag"), fail, "detected override for 'thin_check_options' in 'global' section")
}

func (r *run) autoactivated(s pvetool.Section) []storage.LogicalVolume {
	return slices.DeleteFunc(r.Storage.LogicalVolumes(r.Cluster, s), func(v storage.LogicalVolume) bool { return !v.Autoactivation })
}

// disableAutoactivation is pve-lvm-disable-autoactivation.
func (r *run) disableAutoactivation(ctx context.Context) (code int) {
	confirmed := false
	for _, arg := range r.p.Args() {
		if confirmed = arg == "--assume-yes" || arg == "-y"; !confirmed {
			return pvetool.Die(r.p, 255, "Unknown option: %s", strings.TrimLeft(arg, "-"))
		}
	}
	for _, s := range r.storageConfig() {
		switch volumes := r.autoactivated(s); {
		case len(volumes) == 0 || r.Storage.Usable(ctx, r.Cluster, s.ID) != nil:
		case !confirmed:
			r.p.Printf("WARN: Skipping '%s'\n", s.ID)
			code = 1
		case s.Values["shared"] == "1" && !r.Cluster.Writable():
			r.p.Printf("FAIL: could not disable autoactivation on enabled storage '%s': no quorum!\n", s.ID)
			code = 1
		default:
			for _, v := range volumes {
				r.p.Printf("INFO: disabling autoactivation for %s on storage '%s'...\n", v, s.ID)
				r.Storage.SetAutoactivation(v, false)
			}
		}
	}
	return code
}
