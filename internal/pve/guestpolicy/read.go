package guestpolicy

import (
	_ "embed"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// readScript prints the record in one line, and then what identifies the guests whose IDs are its arguments.
var readScript = guest.PolicyOwnersScript + "\n" + shellfile.Fill(readFile)

//go:embed read.sh
var readFile string

// Command reads the state of some guest IDs. It fails on a node without quorum.
func Command(ids []int) transport.Command {
	words := []string{"timeout", "-s", "KILL", "5", "sh", "-c", readScript, "sh"}
	return transport.Command{Argv: slices.Concat(words, lists.Map(ids, strconv.Itoa))}
}

// Parse reads the output of Command.
func Parse(out []byte, ids []int) State {
	record, _, _ := strings.Cut(string(out), "\n")
	s := State{Recorded: parseRecord(record), Present: parseOwners(string(out), ids)}
	for _, id := range ids {
		if strings.Contains(string(out), "\nabsent "+strconv.Itoa(id)+"\n") {
			s.Present[id] = Owner{}
		}
	}
	return s
}

// Of is the state of the recorded IDs that a guest has now.
func Of(site *guest.Site) State {
	recorded := parseRecord(site.PolicyOwners)
	return State{Recorded: recorded, Present: parseOwners(site.Configs, slices.Collect(maps.Keys(recorded)))}
}

func parseRecord(text string) Owners {
	var file struct {
		Value Owners `json:"value"`
	}
	_ = json.Unmarshal([]byte(text), &file) // its writer reports a damaged file
	return file.Value
}

// parseOwners finds some guests in the output of head -v.
func parseOwners(configs string, ids []int) Owners {
	owners := Owners{}
	for _, id := range ids {
		for kind, folder := range map[guest.Kind]string{guest.VM: "/qemu-server/", guest.CT: "/lxc/"} {
			if _, rest, found := strings.Cut(configs, folder+strconv.Itoa(id)+".conf <=="); found {
				text, _, _ := strings.Cut(rest, "\n==> ")
				owners[id] = Owner(guestconf.Config{Kind: kind, File: guest.ParseFile(text)}.Identity(id))
			}
		}
	}
	return owners
}
