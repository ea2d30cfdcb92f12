package main

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/app/snapshot/synthetic"
)

// size is a column of the table of commands.
type size struct{ nodes, guests int }

func (s size) String() string { return fmt.Sprintf("%d/%d", s.nodes, s.guests) }

// drawCluster draws the guests of a cluster whose first nodes have updates. About a fifth of the guests are containers, a third
// are under HA, and a tenth are stopped. Each has the tag "patch".
func drawCluster(s size, behind int, seed uint64) *snapshot.Snapshot {
	random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // it must be repeatable
	cluster := synthetic.Cluster(synthetic.Size{Nodes: s.nodes, Behind: behind})
	var resources strings.Builder
	id := 100
	for range s.guests {
		id += 1 + random.IntN(3)
		g := drawGuest(random, id)
		g.Node = cluster.Nodes[random.IntN(s.nodes)].Name
		cluster.Guests = append(cluster.Guests, g)
		if g.Running && random.IntN(3) == 0 {
			fmt.Fprintf(&resources, "%s: %d\n\tstate started\n\n", g.Kind, id)
		}
	}
	cluster.Files["ha/resources.cfg"] = resources.String()
	return cluster
}

func drawGuest(random *rand.Rand, id int) snapshot.Guest {
	g := snapshot.Guest{ID: id, Kind: "vm", Running: random.IntN(10) > 0}
	role := []string{"web", "db", "mail", "build"}[random.IntN(4)]
	mac := fmt.Sprintf("BC:24:11:00:%02X:%02X", id>>8, id&255)
	volume := func(n int) string {
		return fmt.Sprintf("san:%d/vm-%[1]d-disk-%d.raw,size=%dG", id, n, 1+random.IntN(4))
	}
	g.Config = fmt.Sprintf("cores: %d\nmemory: %d\nonboot: %d\ntags: patch;%s\n", 1+random.IntN(4), 512<<random.IntN(3), random.IntN(2), role)
	if random.IntN(5) == 0 {
		g.Kind = "ct"
		g.Config += fmt.Sprintf("hostname: %s%d\nnet0: name=eth0,bridge=vmbr0,hwaddr=%s,type=veth\nrootfs: %s\n", role, id, mac, volume(0))
		return g
	}
	g.Config += fmt.Sprintf("agent: 1\nname: %s%d\nnet0: virtio=%s,bridge=vmbr0\n", role, id, mac)
	for disk := range 1 + random.IntN(2) {
		g.Config += fmt.Sprintf("scsi%d: %s\n", disk, volume(disk))
	}
	return g
}

// scripts are the Lua files of a drawn site.
var scripts = map[string]string{
	"list.lua":   `print(#cluster():guests({tag = "db"}))`,
	"loop.lua":   `for _, g in ipairs(cluster():guests()) do assert(g:config().cores) end`,
	"lookup.lua": `for _, g in ipairs(cluster():guests()) do assert(cluster():guest(g.id):config().cores) end`,
	"gate.lua":   `pass(#cluster():guests({status = "running"}) .. " guests run")`,
}

const smallRunbook = `runbook "motd" {
  cluster = cluster.large
  task "file" "motd" {
    path    = "/etc/motd"
    content = "Managed by pxrun\n"
  }
}
`

// writeSite writes the site into the folder "site" of dir. Beside it lie the scripts, and two snapshots: in all.json every node
// has updates, and in one.json only the first.
func writeSite(dir string, s size, seed uint64) error {
	files := map[string]string{"site/site.hcl": synthetic.Inventory(synthetic.Size{Nodes: s.nodes}) + smallRunbook}
	maps.Copy(files, scripts)
	for name, behind := range map[string]int{"all.json": s.nodes, "one.json": 1} {
		var text strings.Builder
		if err := drawCluster(s, behind, seed).Write(&text); err != nil {
			return err
		}
		files[name] = text.String()
	}
	return writeFiles(dir, files)
}

func writeFiles(dir string, files map[string]string) (err error) {
	for name, text := range files {
		name = filepath.Join(dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600))
	}
	return err
}
