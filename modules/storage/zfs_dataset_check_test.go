package storage

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

// zfsNode is a node with a pool tank of 1 GiB, and lines such as "tank/a quota=1024". A value that ends in ! was
// received. A line "active SOURCE POINT" or "declared SOURCE POINT" is another mount. All directories are empty.
func zfsNode(lines ...string) canned.Fact {
	var facts []canned.Fact
	var list, tree, mounts string
	for _, line := range append([]string{"tank available=1073741824"}, lines...) {
		name, settings, _ := strings.Cut(line, " ")
		if name == "active" || name == "declared" {
			mounts += line + "\n"
			continue
		}
		values, sources := maps.Clone(accessDefaults), map[string]string{}
		maps.Copy(values, map[string]string{"mountpoint": "/" + name, "canmount": "on", "mounted": "yes", "used": "98304"})
		for setting := range strings.FieldsSeq(settings) {
			property, value, _ := strings.Cut(setting, "=")
			values[property], sources[property] = strings.TrimSuffix(value, "!"), "local"
			if strings.HasSuffix(value, "!") {
				sources[property] = "received"
			}
		}
		all := ""
		for property, value := range values {
			row := fmt.Sprintf("%s\t%s\t%s\n", property, value, sources[property])
			all, tree = all+row, tree+name+"\t"+row
		}
		if values["mounted"] == "yes" {
			mounts += fmt.Sprintf("active %s %s\n", name, values["mountpoint"])
		}
		list += name + "\t" + values["mountpoint"] + "\n"
		facts = append(facts, canned.Says(" all "+name+"$", all))
	}
	return canned.All(canned.Says(".", ""), canned.All(facts...), canned.Says("name,mountpoint", list),
		canned.Says("type,mounted", tree), canned.Says("read the mounts", mounts),
		canned.Says("look into a directory", "empty"))
}

// on adds facts to a zfsNode whose lines are apart by "; ".
func on(lines string, facts ...canned.Fact) canned.Fact {
	return canned.All(zfsNode(strings.Split(lines, "; ")...), canned.All(facts...))
}

func holding(dir string, what content) canned.Fact {
	return canned.Says(`(?s)look into a directory.*\s`+dir+"$", string(what))
}

func dataset(name, properties string) string {
	return fmt.Sprintf("name = %q; properties = { %s }", name, properties)
}

func removal(name string, allowed ...string) string {
	return fmt.Sprintf(`name = %q; ensure = "absent"; allow_destroy = ["%s"]`, name, strings.Join(allowed, `", "`))
}

func earlierDataset(args string) canned.Fact { return canned.Earlier(zfsDataset(), args) }

func earlierFile(name string) canned.Fact {
	plan := func(context.Context, module.Target, struct{}) ([]module.Change, error) {
		return []module.Change{{ID: name, Host: "pve1", Action: module.Create, Intent: forecast.Path{File: name}}}, nil
	}
	return canned.Earlier(module.Define(module.Spec{Name: "writer"}, module.Funcs[struct{}, struct{}]{Plan: plan}), "")
}

const (
	aVolume = "tank/v type=volume mounted=- volsize=16777216 volblocksize=16384"
	aSafe   = "tank/safe encryption=aes-256-gcm keystatus=available encryptionroot=tank/safe"
	aLocked = aSafe + " keystatus=unavailable mounted=no"
	withKey = `encryption = "on", keyformat = "raw", keylocation = "file:///root/key"`
)

var (
	guestStorage = canned.Says("cat /etc/pve/storage.cfg", "zfspool: guests\n\tpool tank/vm\n")
	homeOfWeb    = canned.Read("accounts", "web:x:1:1::/tank/a/b:/bin/sh")
	keyOfSafe    = canned.Read("keys", "tank/safe\tfile:///tank/a/key\n")
	anExport     = canned.Read("exports", "/etc/exports:/tank/a *(rw)\n")
	aProcess     = canned.Says("keeps data sets busy", "process 7 (sh) uses it")
)

func TestWhichDatasetsAreNotDestroyed(t *testing.T) {
	canned.Table{
		"a mounted snapshot": {
			Args:    removal("tank/a", "tank/a"),
			Given:   on("tank/a; active tank/a@s /mnt/s"),
			Refused: `tank/a@s is busy`,
		},
		"keys whose copy fails": {
			Args:  removal("tank/a", "tank/a") + `; allow_in_use = ["key tank/safe"]`,
			Given: on("tank/a; "+aSafe, keyOfSafe, canned.Fails("copy a key.*/tank/a/key", "full")),
			Fails: "copy the key of data set tank/safe", Never: "destroy a data set",
		},
		"keys that cannot be copied": {
			Args:    removal("tank/a", "tank/a") + `; allow_in_use = ["key tank/safe"]`,
			Given:   on("tank/a canmount=noauto mounted=no; "+aSafe, keyOfSafe),
			Refused: "tank/a is not mounted",
		},
		"keys that are put away": {
			Args:    removal("tank/a", "tank/a"),
			Given:   on("tank/a canmount=noauto mounted=no; "+aSafe, keyOfSafe),
			Refused: `key of the data set tank/safe`,
		},
		"a pool": {
			Args: removal("tank", "tank"), Given: on("tank/a"), Refused: `the data set is a pool`,
		},
		"the system": {
			Args:    removal("rpool/ROOT/pve-1", "rpool/ROOT/pve-1"),
			Given:   on("rpool/ROOT/pve-1"),
			Refused: `contains the operating system`,
		},
		"not mounted": {
			Args: removal("tank/a"), Given: on("tank/a mounted=no"), Refused: `destroy the contents of tank/a`,
		},
		"covered by a mount": {
			Args: removal("tank/a"), Given: on("tank/a; active tmpfs /tank/a"), Refused: `destroy the contents of tank/a`,
		},
		"a planned file": {
			Args:    removal("tank/a"),
			Given:   on("tank/a", earlierFile("/tank/a/f")),
			Refused: `destroy the contents of tank/a`,
		},
		"a child": {
			Args: removal("tank/a", "tank/a"), Given: on("tank/a; tank/a/b"), Refused: `destroy the contents of tank/a/b`,
		},
		"all is named": {
			Args:  removal("tank/a", "tank/a/b"),
			Given: on("tank/a; tank/a/b"),
			Does:  "singly tank/a/b /tank/a/b tank/a /tank/a",
		},
		"a storage": {
			Args:    removal("tank/vm", "tank/vm"),
			Given:   on("tank/vm", guestStorage),
			Refused: `storage guests has its volumes`,
		},
		"a guest's disk": {
			Args:    removal("tank/vm/vm-100-disk-0"),
			Given:   on("tank/vm; tank/vm/vm-100-disk-0", guestStorage),
			Refused: `storage guests has its volumes`,
		},
		"a hold": {
			Args:    removal("tank/a", "tank/a"),
			Given:   on("tank/a", canned.Says("userrefs", "tank/a@s\t1\n")),
			Refused: `a hold on tank/a@s`,
		},
		"a clone": {
			Args:    removal("tank/a"),
			Given:   on("tank/a", canned.Fails("destroy -n", "has dependent clones")),
			Refused: `dependent clones`,
		},
		"a process": {
			Args: removal("tank/a"), Given: on("tank/a", aProcess), Refused: `busy: process 7`,
		},
		"a mount in it": {
			Args:    removal("tank/a"),
			Given:   on("tank/a; tank/b mountpoint=/tank/a/b"),
			Refused: `/tank/a/b is mounted in it`,
		},
	}.Run(t, zfsDataset(), "")
}

func TestWhichPropertiesOfADatasetAreRefused(t *testing.T) {
	canned.Table{
		"no key location": {
			Args:    dataset("tank/safe", `keylocation = "none"`),
			Given:   on(aSafe),
			Refused: `a key of its own`,
		},
		"an older version": {
			Args:    dataset("tank/a", "version = 3"),
			Given:   on("tank/a version=5"),
			Refused: `cannot be downgraded`,
		},
		"a volume grows by blocks": {
			Args:  dataset("tank/v", `volsize = "0.02G"`),
			Given: on(aVolume),
			Does:  "volsize=21479424", Warns: "rounded up",
		},
		"a volume shrinks": {
			Args: dataset("tank/v", `volsize = "1M"`), Given: on(aVolume), Refused: `would destroy data`,
		},
		"a read-only volume": {
			Args: dataset("tank/v", `volsize = "32M"`), Given: on(aVolume + " readonly=on"), Refused: `read-only`,
		},
		"fixed": {
			Args:    dataset("tank/v", `volblocksize = "8K"`),
			Given:   on(aVolume),
			Refused: `cannot be changed after creation`,
		},
		"fixed by a child's task": {
			Args:    dataset("tank/b", withKey),
			Given:   on("tank/a", earlierDataset(dataset("tank/b/c", ""))),
			Refused: `put this task before`,
		},
		"unknown": {
			Args:    dataset("tank/a", `colour = "red"`),
			Given:   on("tank/a", canned.Fails("colour=", "invalid property")),
			Refused: `invalid property`,
		},
		"bools": {
			Args:  dataset("tank/a", `atime = true, "a:b" = false`),
			Given: on("tank/a"),
			Does:  "(?s)a:b=false.*atime=on",
		},
		"quota below use": {
			Args: dataset("tank/a", `quota = "1K"`), Given: on("tank/a"), Refused: `more than its quota`,
		},
		"refquota below use": {
			Args:    dataset("tank/a", `refquota = "1K"`),
			Given:   on("tank/a referenced=2048"),
			Refused: `more than its refquota`,
		},
		"over its quota already": {
			Args: dataset("tank/a", "atime = false"), Given: on("tank/a quota=1024"), Plans: "atime",
		},
		"both shrink": {
			Args:  dataset("tank/a", `quota = "1M", reservation = "1M"`),
			Given: on("tank/a reservation=8388608"),
			Does:  "set reservation=1M quota=1M",
		},
		"a parent's quota": {
			Args:    dataset("tank/a/v", `volsize = "8M"`),
			Given:   on("tank/a quota=1048576"),
			Refused: `tank/a would use`,
		},
		"too large": {
			Args: dataset("tank/v", `volsize = "2G"`), Given: on("tank/a"), Refused: `pool size`,
		},
		"too large with metadata": {
			Args:    dataset("tank/v", `volsize = "1G"`),
			Given:   on("tank/a", canned.Says("-nP", "property\trefreservation\t1092616192\n")),
			Refused: `pool size`,
		},
		"sparse": {
			Args: dataset("tank/v", `volsize = "2G", refreservation = "none"`), Given: on("tank/a"), Plans: "add",
		},
		"too large together": {
			Args:    dataset("tank/v", `volsize = "600M"`),
			Given:   on("tank/a", earlierDataset(dataset("tank/a", `reservation = "600M"`))),
			Refused: `pool size`,
		},
		"below a volume": {
			Args: dataset("tank/v/a/b", ""), Given: on(aVolume), Refused: `cannot have children`,
		},
		"below a locked one": {
			Args: dataset("tank/safe/a/b", ""), Given: on(aLocked), Refused: `tank/safe is locked`,
		},
		"no key": {
			Args: dataset("tank/b", `encryption = "on"`), Given: on("tank/a"), Refused: `does not inherit a key`,
		},
		"no key file": {
			Args:    dataset("tank/b", withKey),
			Given:   on("tank/a", canned.Says("a key file", "does not exist")),
			Refused: `does not exist`,
		},
		"a planned key file": {
			Args:  dataset("tank/b", withKey),
			Given: on("tank/a", canned.Says("a key file", "does not exist"), earlierFile("/root/key")),
			Plans: "add",
		},
		"another key": {
			Args:    dataset("tank/safe", `keylocation = "file:///k"`),
			Given:   on(aSafe, canned.Fails("load-key -n", "Incorrect key")),
			Refused: `Incorrect key`,
		},
		"a key inside": {
			Args: dataset("tank/safe", `keylocation = "file:///tank/safe/k"`), Given: on(aSafe), Refused: `inside the data set that it unlocks`,
		},
	}.Run(t, zfsDataset(), "")
}

func TestNoDatasetHidesFiles(t *testing.T) {
	canned.Table{
		"an empty place": {
			Args: dataset("tank/a", `mountpoint = "/srv"`), Given: on("tank/a"), Plans: "mountpoint",
		},
		"itself": {
			Args:    dataset("tank/a", `mountpoint = "/srv"`),
			Given:   on("tank/a", holding("/srv", someFiles)),
			Refused: `/srv has files, which the data set would hide`,
		},
		"with overlay": {
			Args:  dataset("tank/a", `mountpoint = "/srv", overlay = true`),
			Given: on("tank/a", holding("/srv", someFiles)),
			Plans: "mountpoint",
		},
		"a new parent": {
			Args:    dataset("tank/b/v", `volsize = "1M"`),
			Given:   on("tank/a", holding("/tank/b", someFiles)),
			Refused: `data set tank/b would hide`,
		},
		"allowed": {
			Args:  dataset("tank/b/c", "") + `; allow_hide = ["/tank/b"]`,
			Given: on("tank/a", holding("/tank/b", someFiles)),
			Plans: "its missing parents tank/b",
		},
		"a child that follows": {
			Args:    dataset("tank/a", `mountpoint = "/srv"`),
			Given:   on("tank/a canmount=off mounted=no; tank/a/b", holding("/srv/b", someFiles)),
			Refused: `tank/a/b would hide`,
		},
		"inherited again": {
			Args:    dataset("tank/a", "") + `; inherit = ["mountpoint"]`,
			Given:   on("tank/a mountpoint=/srv!", holding("/tank/a", someFiles)),
			Refused: `/tank/a has files`,
		},
		"at the next boot": {
			Args:    dataset("tank/a", "canmount = true"),
			Given:   on("tank/a canmount=noauto mounted=no", holding("/tank/a", someFiles)),
			Refused: `/tank/a has files`,
		},
		"mounted to be shared": {
			Args:    dataset("tank/a", `sharenfs = "ro"`),
			Given:   on("tank/a mounted=no", holding("/tank/a", someFiles)),
			Refused: `/tank/a has files`,
		},
		"in a parent that has moved": {
			Args:    dataset("tank/a/b", ""),
			Given:   on("tank/a", holding("/tank/a/b", someFiles), earlierDataset(dataset("tank/a", `mountpoint = "/srv"`))),
			Refused: `/srv/b has files`,
		},
		"a planned file": {
			Args:    dataset("tank/b", ""),
			Given:   on("tank/a", earlierFile("/tank/b/f")),
			Refused: `an earlier task writes /tank/b/f`,
		},
		"another data set": {
			Args:    dataset("tank/b", `mountpoint = "/srv"`),
			Given:   on("tank/a mountpoint=/srv/a"),
			Refused: `hide the data set tank/a`,
		},
		"a locked one's place": {
			Args:    dataset("tank/b", `mountpoint = "/tank/safe"`),
			Given:   on(aLocked),
			Refused: `one would hide the other`,
		},
		"a share": {
			Args: dataset("tank/b", ""), Given: on("active nas:/x /tank/b/x"), Refused: `hide the mount /tank/b/x`,
		},
		"below an entry of fstab": {
			Args:    dataset("tank/b", `mountpoint = "/srv/b"`),
			Given:   on("declared /dev/sdx /srv"),
			Refused: `/srv is not mounted`,
		},
		"in a read-only parent": {
			Args:    dataset("tank/a/b", ""),
			Given:   on("tank/a readonly=on", holding("/tank/a/b", nothingThere)),
			Refused: `tank/a is read-only`,
		},
		"below an unmounted parent": {
			Args: dataset("tank/a/b", ""), Given: on("tank/a mounted=no"), Refused: `tank/a is not mounted`,
		},
		"no overlay": {
			Args:    dataset("tank/b", "overlay = false"),
			Given:   on("tank/a", holding("/tank/b", onlyFolders)),
			Refused: `would not mount it`,
		},
	}.Run(t, zfsDataset(), "")
}

func TestNoDatasetIsTakenAway(t *testing.T) {
	canned.Table{
		"a copy's parent": {
			Args:  dataset("tank/bak", "readonly = true"),
			Given: on("tank/a; tank/bak; tank/bak/a mountpoint=/tank/a mounted=no", homeOfWeb),
			Plans: "readonly",
		},
		"a key": {
			Args:    dataset("tank/a", `mountpoint = "/srv"`),
			Given:   on("tank/a; "+aSafe, keyOfSafe),
			Refused: `key of the data set tank/safe`,
		},
		"still readable": {
			Args:  dataset("tank/a", "readonly = true"),
			Given: on("tank/a; "+aSafe, keyOfSafe, anExport),
			Plans: "readonly",
		},
		"an export": {
			Args:    dataset("tank/a", `mountpoint = "/srv"`),
			Given:   on("tank/a", anExport),
			Refused: `exports /tank/a`,
		},
		"an export that may end": {
			Args:  dataset("tank/a", `mountpoint = "/srv"`),
			Given: on("tank/a", anExport, earlierFile("/etc/exports")),
			Plans: "mountpoint",
		},
		"an entry of fstab": {
			Args:    dataset("tank/a", `mountpoint = "/srv"`),
			Given:   on("tank/a mountpoint=legacy mounted=no; declared tank/a /mnt/a"),
			Refused: `fstab mounts tank/a`,
		},
		"an unmounted copy": {
			Args:  dataset("tank/copy", `mountpoint = "none", readonly = true`),
			Given: on("tank/a; tank/copy mountpoint=/tank/a mounted=no", homeOfWeb),
			Plans: "mountpoint",
		},
		"nowhere to go": {
			Args:    dataset("tank/a", `mountpoint = "/srv"`),
			Given:   on("tank/a", holding("/srv", cannotBeMade)),
			Refused: `cannot create /srv`,
		},
		"lost on the way": {
			Args:  dataset("tank/a", `mountpoint = "/srv"`),
			Given: on("tank/a", canned.After("set mountpoint", on("tank/a mountpoint=/srv mounted=no"))),
			Fails: `mounted again on /tank/a`,
			Does:  `inherit mountpoint tank/a.*mount data sets again`,
		},
		"off": {
			Args:    dataset("tank/a", "canmount = false"),
			Given:   on("tank/a", holding("/tank/a", someFiles)),
			Refused: `hide the files in /tank/a`,
		},
		"off and empty": {
			Args: dataset("tank/a", "canmount = false"), Given: on("tank/a"), Plans: "canmount",
		},
		"off and allowed": {
			Args:  dataset("tank/a", "canmount = false") + `; allow_hide = ["/tank/a"]`,
			Given: on("tank/a", holding("/tank/a", someFiles)),
			Plans: "canmount",
		},
		"at the next boot": {
			Args:    dataset("tank/a", `canmount = "noauto"`),
			Given:   on("tank/a", holding("/tank/a", someFiles)),
			Refused: `hide the files`,
		},
		"zoned": {
			Args:    dataset("tank/a", "zoned = true"),
			Given:   on("tank/a", holding("/tank/a", someFiles)),
			Refused: `hide the files`,
		},
		"no overlay": {
			Args:    dataset("tank/a", "overlay = false"),
			Given:   on("tank/a", holding("/tank/a", someFiles), canned.Says("beneath a mount", "old")),
			Refused: `hide the files`,
		},
		"a child": {
			Args:    dataset("tank/a", `mountpoint = "legacy"`),
			Given:   on("tank/a; tank/a/b", holding("/tank/a/b", someFiles)),
			Refused: `hide the files in /tank/a/b`,
		},
		"a child that stays": {
			Args:  dataset("tank/a", `mountpoint = "none"`),
			Given: on("tank/a; tank/a/b mountpoint=/srv!", holding("/srv", someFiles)),
			Plans: "mountpoint",
		},
		"a child that moves": {
			Args:  dataset("tank/a", `mountpoint = "/srv"`),
			Given: on("tank/a; tank/a/b"),
			Plans: "mountpoint", Warns: "changes for tank/a/b too",
		},
		"a child's user": {
			Args:    dataset("tank/a", `mountpoint = "/srv"`),
			Given:   on("tank/a canmount=off mounted=no; tank/a/b", homeOfWeb),
			Refused: `home directory of web`,
		},
		"read-only": {
			Args:    dataset("tank/a", "readonly = true"),
			Given:   on("tank/a; tank/a/b", homeOfWeb),
			Refused: `home directory of web`,
		},
		"guests' devices": {
			Args: dataset("tank", `volmode = "none"`), Given: on("tank/vm", guestStorage), Refused: `storage guests`,
		},
		"an open volume": {
			Args: dataset("tank/v", `volmode = "dev"`), Given: on(aVolume, aProcess), Refused: `busy`,
		},
	}.Run(t, zfsDataset(), "")
}

func TestNoDatasetIsExposed(t *testing.T) {
	canned.Table{
		"moved into a share": {
			Args:    dataset("tank/a", `mountpoint = "/tank/b/a"`),
			Given:   on("tank/a; tank/b sharenfs=on", holding("/tank/a", someFiles)),
			Refused: `crossmnt`,
		},
		"a share that ends at mounts": {
			Args:  dataset("tank/a", `mountpoint = "/tank/b/a"`),
			Given: on("tank/a; tank/b sharenfs=rw", holding("/tank/a", someFiles)),
			Plans: "mountpoint",
		},
		"a share above it": {
			Args:    dataset("tank", "sharenfs = true"),
			Given:   on("tank/a sharenfs=off", holding("/tank/a", someFiles)),
			Refused: `crossmnt`,
		},
		"no ACLs": {
			Args:    dataset("tank/a", `acltype = "noacl"`),
			Given:   on("tank/a acltype=posix", holding("/tank/a", someFiles)),
			Refused: `ACLs of its files`,
		},
		"no ACLs and no files": {
			Args:  dataset("tank/a", "acltype = false"),
			Given: on("tank/a acltype=posix"),
			Plans: "acltype",
		},
		"a child's attributes": {
			Args:    dataset("tank", "xattr = false"),
			Given:   on("tank/a", holding("/tank/a", someFiles)),
			Refused: `tank/a would get xattr=off`,
		},
		"a wider share": {
			Args:    dataset("tank/a", "") + `; inherit = ["sharenfs"]`,
			Given:   on("tank sharenfs=rw mounted=no; tank/a sharenfs=ro", holding("/tank/a", someFiles)),
			Refused: `inherit sharenfs=rw`,
		},
		"a share that ends": {
			Args:  dataset("tank/a", "") + `; inherit = ["sharenfs"]`,
			Given: on("tank/a sharenfs=ro", holding("/tank/a", someFiles)),
			Plans: "sharenfs",
		},
		"in the clear": {
			Args: dataset("tank/safe/a", "encryption = false"), Given: on(aSafe), Refused: `no encryption`,
		},
		"allowed": {
			Args:  dataset("tank/safe/a", "encryption = false") + `; allow_expose = ["tank/safe/a"]`,
			Given: on(aSafe),
			Plans: "add",
		},
		"mounted in an encrypted one": {
			Args: dataset("tank/a", `mountpoint = "/tank/safe/a"`), Given: on(aSafe), Refused: `no encryption`,
		},
		"a declared share": {
			Args:  dataset("tank/a", `sharenfs = "ro"`),
			Given: on("tank/a", holding("/tank/a", someFiles)),
			Plans: "sharenfs",
		},
		"a child's share": {
			Args:    dataset("tank", "sharesmb = true"),
			Given:   on("tank/a", holding("/tank/a", someFiles)),
			Refused: `tank/a would inherit sharesmb=on`,
		},
		"a child that stays private": {
			Args:  dataset("tank", "sharesmb = true"),
			Given: on("tank/a sharesmb=off", holding("/tank/a", someFiles)),
			Plans: "sharesmb",
		},
		"snapshots": {
			Args:    dataset("tank/a", "") + `; inherit = ["snapdir"]`,
			Given:   on("tank/a snapdir=disabled", holding("/tank/a", someFiles)),
			Refused: `inherit snapdir=hidden`,
		},
		"new in a share": {
			Args: dataset("tank/a/b", ""), Given: on("tank/a sharenfs=on"), Plans: "add", Warns: "tank/a/b is shared",
		},
	}.Run(t, zfsDataset(), "")
}

func TestAStorageStaysOffBareMountPoints(t *testing.T) {
	canned.Table{
		"on one node": {
			Args:    "",
			Given:   canned.Says("pve2: # inspect the path", "bare /tank/a"),
			Refused: `/tank/a is not mounted`,
		},
		"on another node": {
			Args: `nodes = ["pve1"]`, Given: canned.Says("pve2: # inspect the path", "bare /tank/a"), Plans: "add",
		},
		"after a boot": {
			Args: "", Given: canned.Says("inspect the path", "late /tank/a"), Refused: `is_mountpoint`,
		},
		"guarded": {
			Args:  `options = { is_mountpoint = "/tank/a" }`,
			Given: canned.Says("inspect the path", "late /tank/a"),
			Plans: "add",
		},
		"a planned key": {
			Args: "", Given: earlierDataset(dataset("tank/a", withKey)), Refused: `after a reboot`,
		},
		"planned without a mount": {
			Args:    "",
			Given:   earlierDataset(dataset("tank/a", `canmount = "noauto"`)),
			Refused: `/tank/a is not mounted`,
		},
	}.Run(t, storageModule(), `id = "dumps"; type = "dir"; path = "/tank/a/dumps"`, zfsNode())
}

func TestAnImportKeepsOrNamesEachProperty(t *testing.T) {
	all := object.Objects{
		"tank":           {"atime": "off", sourceOf("atime"): "local"},
		"tank/copy":      {"quota": "1024", sourceOf("quota"): "received"},
		"tank/safe":      {"encryption": "aes-256-gcm"},
		"tank/safe/open": {"encryption": "off"},
	}
	usual := lists.Map(zfsTree(all).names(), func(name string) object.Declared { return object.Declared{Name: name} })
	tasks := importDatasets(nil, all, usual)
	require.Equal(t, []string{"not imported: the ZFS pool tank with its atime"}, tasks[0].Notes)
	require.Equal(t, "1024", tasks[1].Args[1].Value.GetAttr("quota").AsString())
	require.Empty(t, tasks[3].Args, "it would bring its parent back in the clear")
}

func TestNobodyIsToldToMountACopyOverItsOriginal(t *testing.T) {
	l := layout{sets: zfsTree{"a": {mountedAt: "/a"}, "copy": {"mountpoint": "/a"}, "b": {"mountpoint": "/b"}}}
	require.NotContains(t, l.mountAdvice("copy"), "zfs mount")
	require.Contains(t, l.mountAdvice("b"), "zfs mount")
}
