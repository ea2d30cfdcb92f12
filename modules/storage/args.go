package storage

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

type storageArgs struct {
	ID            string                   `hcl:"id,optional" doc:"Storage name (default: the task's name)." example:"\"nas\""`
	Type          string                   `hcl:"type,optional" oneof:"dir nfs cifs iscsi nvmeof lvm lvmthin zfspool rbd cephfs pbs" doc:"The type. Required for a new storage."`
	Path          string                   `hcl:"path,optional" doc:"Directory, or a share's mount point (default: /mnt/pve/NAME)." example:"\"/srv/images\""`
	Server        string                   `hcl:"server,optional" doc:"The nfs, cifs or pbs server." example:"\"192.0.2.9\""`
	Export        string                   `hcl:"export,optional" doc:"The nfs export." example:"\"/export/pve\""`
	Share         string                   `hcl:"share,optional" doc:"The cifs share."`
	Subdir        string                   `hcl:"subdir,optional" doc:"Subfolder of a cifs share or CephFS."`
	MountOptions  string                   `hcl:"mount_options,optional" doc:"Mount options for nfs, cifs and cephfs." example:"\"vers=4.2\""`
	Portal        string                   `hcl:"portal,optional" doc:"The iSCSI portal (default port: 3260)."`
	Target        string                   `hcl:"target,optional" doc:"The iSCSI target. Cannot be changed later."`
	VGName        string                   `hcl:"vgname,optional" doc:"For lvm and lvmthin: the volume group."`
	ThinPool      string                   `hcl:"thinpool,optional" doc:"For lvmthin: the thin pool."`
	Base          string                   `hcl:"base,optional" doc:"For lvm: the underlying iscsi or nvmeof volume."`
	Pool          string                   `hcl:"pool,optional" doc:"For zfspool: the pool or data set. For rbd: the Ceph pool (default: rbd)." example:"\"tank/vm\""`
	DataPool      string                   `hcl:"data_pool,optional" doc:"For rbd: the erasure-coded data pool."`
	Namespace     string                   `hcl:"namespace,optional" doc:"The namespace of an rbd or pbs storage."`
	Datastore     string                   `hcl:"datastore,optional" doc:"For pbs: the datastore."`
	FSName        string                   `hcl:"fs_name,optional" doc:"The CephFS, if there are several."`
	Monhost       []string                 `hcl:"monhost,optional" pve:"monhost" doc:"The monitors of an external Ceph cluster."`
	Username      string                   `hcl:"username,optional" doc:"User for cifs, pbs or external Ceph." example:"\"backup@pbs\""`
	Domain        string                   `hcl:"domain,optional" doc:"The domain of a cifs storage."`
	SMBVersion    string                   `hcl:"smbversion,optional" doc:"The SMB version of a cifs storage."`
	Password      secret.String            `hcl:"password,optional" doc:"The password of a cifs or pbs storage."`
	Fingerprint   string                   `hcl:"fingerprint,optional" doc:"For pbs: a self-signed certificate's fingerprint."`
	EncryptionKey secret.String            `hcl:"encryption_key,optional" doc:"For pbs: the key file's JSON content."`
	Keyring       secret.String            `hcl:"keyring,optional" doc:"External Ceph's keyring (rbd) or secret (cephfs)."`
	Content       []string                 `hcl:"content,optional" oneof:"backup ct-vol images import iso none rootdir snippets vm-state vm-vol vztmpl" doc:"Allowed content types (default at creation: Proxmox VE's default)." example:"[\"images\", \"iso\"]"`
	Nodes         inventory.NodeRefs       `hcl:"nodes,optional" pve:"nodes" doc:"Nodes that may use the storage (default at creation: all)." example:"cluster.lab.nodes"`
	Shared        *bool                    `hcl:"shared,optional" doc:"Declare that a dir or lvm storage is already shared."`
	Disable       *bool                    `hcl:"disable,optional" doc:"Whether the storage is disabled."`
	PruneBackups  string                   `hcl:"prune_backups,optional" doc:"Which backups are kept." example:"\"keep-last=3,keep-daily=7\""`
	Options       map[string]config.Scalar `hcl:"options,optional" doc:"Other Proxmox VE options." example:"{ \"create-base-path\" = true }"`
	Remove        []string                 `hcl:"remove,optional" doc:"Proxmox VE options to unset." example:"[\"nodes\"]"`
	Ensure        string                   `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"The desired state. Removal keeps the stored data."`
	AllowKeyLoss  bool                     `hcl:"allow_key_loss,optional" doc:"Allow removing or replacing the storage's key."`
	AllowInUse    []string                 `hcl:"allow_in_use,optional" doc:"Guests, backup jobs or storages that may lose the storage through an edit, as the error message names them." example:"[\"guest 100\"]"`
	ActiveWithin  time.Duration            `hcl:"active_within,optional" default:"2m" min:"10s" doc:"Time allowed for activation on all nodes."`
}

// Traits implements traits.Declarer.
func (*storageArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:        traits.Storages,
		Rank:         1,
		Effects:      forecast.Storages,
		Makes:        traits.Ref{Thing: traits.Storage, In: "label|id"},
		Needs:        []traits.Ref{{Thing: traits.Storage, In: `changed\.storage`}}, // the ID of a task without a type
		Part:         traits.BeforeRestore,
		NeedsNetwork: true,
		Import:       traits.Import{Runbook: "storages"},
	}
}

// Validate checks what needs no cluster: each attribute against the type.
func (a *storageArgs) Validate() error {
	if a.ID != "" {
		if err := storage.CheckID(a.ID); err != nil {
			return schema.At("id", err)
		}
	}
	if a.Ensure == "absent" {
		return nil
	}
	if a.Type == "" && len(a.given())+len(a.Options)+len(a.Remove) == 0 {
		return schema.At("type", errors.New("a new storage needs a type, and an existing storage needs at least one option to change"))
	}
	k, typed := storage.KindOf(a.Type)
	if !typed { // the plan checks the rest against the storage that is there
		return nil
	}
	for _, option := range k.Required {
		switch _, there := a.given()[option]; {
		case there, a.Options[option] != "":
		case a.Type == "nvmeof": // its options have no attributes
			return schema.At("options", fmt.Errorf("a storage of type %s needs %s in options", a.Type, option))
		default:
			return schema.At(attributeOf(option), fmt.Errorf("a storage of type %s needs %s", a.Type, attributeOf(option)))
		}
	}
	return a.check()
}

func (a *storageArgs) check() error {
	return errors.Join(a.checkOptions(), a.checkContent(), a.checkRemove())
}

func (a *storageArgs) checkOptions() error {
	k, _ := storage.KindOf(a.Type)
	given := a.given()
	for _, option := range slices.Sorted(maps.Keys(given)) {
		if !k.Takes(option) {
			return schema.At(attributeOf(option), fmt.Errorf("a storage of type %s has no %s", a.Type, attributeOf(option)))
		}
	}
	for option := range a.Options {
		if _, twice := given[option]; twice {
			return schema.At("options", fmt.Errorf("%s is also set as a separate attribute: set the option in only one place", option))
		}
		if option == "master-pubkey" {
			return schema.At("options", errors.New("pxrun does not manage master-pubkey: set it with pvesm set NAME --master-pubkey FILE"))
		}
		if slices.Contains(secretOptions, option) {
			return schema.At("options", fmt.Errorf("%s is a secret: use the attribute %s", option, attributeOf(option)))
		}
	}
	if a.Password.Reveal() != "" && a.Username == "" {
		return schema.At("username", errors.New("a password needs a username"))
	}
	if strings.ContainsAny(a.Password.Reveal(), "\n\r") {
		return schema.At("password", errors.New("a password must be a single line"))
	}
	return nil
}

func (a *storageArgs) checkContent() error {
	k, _ := storage.KindOf(a.Type)
	for _, c := range a.Content {
		if !k.Holds(c) {
			return schema.At("content", fmt.Errorf("a storage of type %s cannot hold %s; it can hold %s", a.Type, c, strings.Join(k.Content, ", ")))
		}
	}
	if a.Content != nil && len(a.Content) == 0 {
		return schema.At("content", errors.New(`the argument "content" is empty: write ["none"] if the storage type allows it, or set disable = true`))
	}
	if len(a.Content) > 1 && slices.Contains(a.Content, "none") {
		return schema.At("content", errors.New(`the content type "none" cannot be combined with other content types`))
	}
	return nil
}

func (a *storageArgs) checkRemove() error {
	k, _ := storage.KindOf(a.Type)
	wanted := a.wanted()
	for _, option := range a.Remove {
		switch _, both := wanted[option]; {
		case both, !a.secrets()[option].Empty():
			return schema.At("remove", fmt.Errorf("%s is both set and listed for removal", option))
		case slices.Contains(k.Required, option):
			return schema.At("remove", fmt.Errorf("a storage of type %s requires %s", a.Type, option))
		case slices.Contains(k.Fixed, option):
			return schema.At("remove", fmt.Errorf("%s cannot be changed after the storage is created", option))
		}
	}
	return nil
}

// names are the attributes whose names differ from Proxmox's options.
var names = map[string]string{
	"options": "mount_options", "data-pool": "data_pool", "fs-name": "fs_name", "prune-backups": "prune_backups", "encryption-key": "encryption_key",
}

func attributeOf(option string) string {
	if name, ok := names[option]; ok {
		return name
	}
	return option
}

var secretOptions = []string{"password", "encryption-key", "keyring"}

// secrets are the secret options that are given, by Proxmox's names.
func (a *storageArgs) secrets() map[string]secret.String {
	out := map[string]secret.String{}
	for option, value := range map[string]secret.String{"password": a.Password, "encryption-key": a.EncryptionKey, "keyring": a.Keyring} {
		if value.Reveal() != "" {
			out[option] = value
		}
	}
	return out
}

// given are the options that have attributes of their own, by Proxmox's names; secrets have no value here.
func (a *storageArgs) given() map[string]string {
	out := a.plain()
	for option := range a.secrets() {
		out[option] = ""
	}
	return out
}

func (a *storageArgs) plain() map[string]string {
	out := map[string]string{
		"path": a.Path, "server": a.Server, "export": a.Export, "share": a.Share, "subdir": a.Subdir, "options": a.MountOptions, "portal": a.Portal,
		"target": a.Target, "vgname": a.VGName, "thinpool": a.ThinPool, "base": a.Base, "pool": a.Pool, "data-pool": a.DataPool, "namespace": a.Namespace,
		"datastore": a.Datastore, "fs-name": a.FSName, "monhost": strings.Join(a.Monhost, " "), "username": a.Username, "domain": a.Domain,
		"smbversion": a.SMBVersion, "fingerprint": a.Fingerprint, "content": strings.Join(a.Content, ","), "nodes": strings.Join(a.Nodes, ","),
		"prune-backups": a.PruneBackups,
	}
	maps.DeleteFunc(out, func(_, value string) bool { return value == "" })
	for option, value := range map[string]*bool{"shared": a.Shared, "disable": a.Disable} {
		if value != nil {
			out[option] = strconv.Itoa(map[bool]int{true: 1}[*value])
		}
	}
	return out
}

// wanted are the options that the storage is to have, secrets aside.
func (a *storageArgs) wanted() map[string]string {
	out := a.plain()
	for option, value := range a.Options {
		out[option] = string(value)
	}
	return out
}

// Backend returns what the task needs to be there; a lab builds it.
func (a *storageArgs) Backend() (storage.Backend, bool) {
	if a.Ensure == "absent" {
		return storage.Backend{}, false
	}
	b := storage.Backend{Type: a.Type, Server: a.Server, Username: a.Username, Password: a.Password.Reveal(), Nodes: a.Nodes}
	switch a.Type {
	case "nfs":
		b.Name = a.Export
	case "cifs":
		b.Name = a.Share
	case "pbs":
		b.Name, b.Namespace = a.Datastore, a.wanted()["namespace"]
	case "iscsi":
		b.Server, _, _ = strings.Cut(a.Portal, ":")
		b.Name = a.Target
	case "nvmeof":
		b.Server, b.Name = storage.FirstHost(string(a.Options["portals"])), string(a.Options["subsysnqn"])
	case "zfspool":
		b.Pool = a.Pool
	case "lvm":
		b.Group = a.VGName
	case "lvmthin":
		b.Group = a.VGName + "/" + a.ThinPool
	default:
		return b, false
	}
	return b, true
}

// BackupSource is the storage of the task, for a recovery that has no cluster yet.
func (a *storageArgs) BackupSource(task string) (storage.Source, bool) {
	s := storage.Source{
		Section:  config.Section{ID: cmp.Or(a.ID, task), Type: a.Type, Values: a.wanted()},
		Password: a.Password, Key: a.EncryptionKey,
	}
	if a.Type == "cephfs" {
		s.Password = a.Keyring
	}
	return s, a.Ensure != "absent"
}

// MayHoldBackups tells a recovery that guests may have backups on the storage.
func (a *storageArgs) MayHoldBackups() bool {
	return a.Ensure != "absent" && (a.Type == "pbs" || slices.Contains(a.Content, "backup"))
}
