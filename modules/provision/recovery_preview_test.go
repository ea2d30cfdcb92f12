package provision

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/testkit/canned"
)

// serverArgs declare a Backup Server without a key.
type serverArgs struct{}

func (serverArgs) BackupSource(task string) (storage.Source, bool) {
	options := map[string]string{"username": "pve@pbs!new", "datastore": "office", "namespace": "a"}
	section := config.Section{ID: task, Type: "pbs", Values: options}
	return storage.Source{Section: section, Password: secret.New("s3cret-of-pbs")}, true
}

func TestTheCheckBeforeARecovery(t *testing.T) {
	const (
		locked = `{"backup-type":"vm","backup-id":"200","backup-time":1,"size":9,"fingerprint":"ab:cd"}`
		open   = `{"backup-type":"vm","backup-id":"201","backup-time":1,"size":9}`
		noKey  = "encrypted with the key ab:cd, and storage pbs has none"
	)
	server := module.Define(module.Spec{Name: "server"}, module.Funcs[serverArgs, struct{}]{})
	lists := func(snapshots string) canned.Fact { return canned.Says(`snapshot list`, "["+snapshots+"]") }
	canned.Table{
		"no key":                          {Refused: noKey},
		"that guest is left out":          {Args: "except = [200]"},
		"that guest exists":               {Given: web()},
		"another one needs no key":        {Given: lists(locked + "," + open), Warns: noKey},
		"another one is back":             {Given: canned.All(canned.Guest(201, "pve1", "name: db"), openRecovery()), Warns: noKey},
		"another one has never been lost": {Given: canned.Guest(201, "pve1", "name: db"), Refused: noKey},
		"the server prunes":               {Given: lists(open), Warns: "prevent that. On that server, disable the prune jobs for datastore office"},
		"a new token": {
			Given: lists(""),
			Warns: "give pve@pbs!new and pve@pbs the role DatastoreReader on /datastore/office/a",
		},
		"a token that may only list": {
			Given: canned.All(lists(open), canned.Fails(`index.json`, "no permissions on /datastore/office")),
			Warns: "cannot be opened: no permissions.*DatastoreReader",
		},
		"the first node does not reach it": {Given: canned.Fails(`(?s)^pve1.*--repository`, "no route"), Refused: noKey},
		"no node does":                     {Given: canned.Fails(`--repository`, "no route"), Warns: "cannot be read yet"},
		"a storage without a task": {
			Args:    `from = ["old"]`,
			Given:   canned.All(moreStorage("\npbs: old"), stored("old", backupEntry(200, 1, encrypted, `"volid":"old:b"`))),
			Refused: "storage old has none",
		},
		"two guests under one ID": {
			Given: canned.All(lists(open+","+strings.Replace(open, ":1,", ":2,", 1)),
				canned.Says(`02Z.* qemu-server.conf`, "name: mail")),
			Warns: "different guests.*mail.*db",
		},
		"the other one lacks the tag": {Args: `guest_tags = ["a"]`, Given: lists(locked + "," + open), Refused: noKey},
		"the other one has it":        {Args: `guest_tags = ["db"]`, Given: lists(locked + "," + open), Warns: noKey},
		"an unknown gate":             {Args: `gates = { 1 = "dns" }`, Refused: `no gate block "dns"`},
	}.Run(t, recoveryModule(), `step = "check"`, idle, canned.Declared(server, "pbs", ""), lists(locked),
		canned.Says(`index.json`, "{}"), canned.Says(`restore .* qemu-server.conf`, "name: db\ntags: db"))
}
