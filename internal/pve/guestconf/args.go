package guestconf

import (
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Common are the arguments of both kinds.
type Common struct {
	Name        string         `hcl:"name,optional" doc:"A valid DNS name (default: the task's name)."`
	Description *string        `hcl:"description,optional" pve:"description" doc:"The guest's notes."`
	Tags        []string       `hcl:"tags,optional" pve:"tags" doc:"The complete list of the guest's tags."`
	Cores       int            `hcl:"cores,optional" pve:"cores" min:"1" doc:"The number of CPU cores."`
	Memory      MiB            `hcl:"memory,optional" pve:"memory" doc:"A size such as \"4G\", or a number of MiB (default at creation: 2G for VMs, 512M for containers)."`
	OnBoot      *bool          `hcl:"on_boot,optional" pve:"onboot" doc:"Whether the guest starts when its node boots."`
	Startup     map[string]int `hcl:"startup,optional" pve:"startup,props=order" doc:"Startup order, and delays in seconds." example:"{ order = 2, up = 30, down = 60 }"`
	Protection  *bool          `hcl:"protection,optional" pve:"protection" doc:"Protect the guest and its disks from removal."`
}

// Further are the options that have no argument of their own.
type Further struct {
	Options map[string]config.Scalar `hcl:"options,optional" doc:"Other Proxmox VE options, compared as whole values."`
	Remove  []string                 `hcl:"remove,optional" doc:"Proxmox VE options to unset."`
}

// Properties are those of a device that have no argument of their own.
type Properties struct {
	Options map[string]config.Scalar `hcl:"options,optional" doc:"Other Proxmox VE properties. \"\" removes one."`
}

// VM is the config of a virtual machine.
type VM struct {
	Common
	Sockets   int        `hcl:"sockets,optional" pve:"sockets" min:"1" doc:"The number of CPU sockets."`
	CPU       string     `hcl:"cpu,optional" pve:"cpu" doc:"CPU type (default at creation: the highest x86-64-vN that all nodes support)."`
	Balloon   *MiB       `hcl:"balloon,optional" pve:"balloon" doc:"The minimum memory for ballooning. 0 disables ballooning."`
	OSType    string     `hcl:"os_type,optional" pve:"ostype" doc:"Operating system, such as win11 (default at creation: l26, Linux)."`
	Machine   string     `hcl:"machine,optional" pve:"machine" doc:"The machine type, such as q35."`
	Agent     *bool      `hcl:"agent,optional" pve:"agent" doc:"Use the guest agent. If none runs, shutdowns time out."`
	BootOrder []string   `hcl:"boot_order,optional" min:"1" doc:"Boot devices (default at creation: the first disk, CD-ROMs and, without an image, net0)."`
	Disks     []Disk     `hcl:"disk,block" doc:"A disk."`
	CDROMs    []CDROM    `hcl:"cdrom,block" doc:"A CD-ROM drive."`
	NICs      []VMNIC    `hcl:"nic,block" doc:"A network interface."`
	Devices   []Device   `hcl:"device,block" doc:"A mapped PCI device, USB device or directory."`
	UEFI      *UEFI      `hcl:"uefi,block" doc:"Boot with UEFI, adding an EFI disk."`
	TPM       *TPM       `hcl:"tpm,block" doc:"Adds a TPM if there is none."`
	CloudInit *CloudInit `hcl:"cloud_init,block" doc:"Cloud-init settings. A missing drive is added."`
	Further
}

// Container is the config of a container.
type Container struct {
	Common
	Swap          *MiB                       `hcl:"swap,optional" pve:"swap" doc:"The swap size. A number without a unit means MiB."`
	Unprivileged  *bool                      `hcl:"unprivileged,optional" pve:"unprivileged" doc:"Run unprivileged. Fixed at creation (default: true)."`
	Features      map[string]config.Scalar   `hcl:"features,optional" pve:"features,props" doc:"Features to set. New unprivileged containers get nesting." example:"{ nesting = true, keyctl = true }"`
	Nameservers   []string                   `hcl:"nameservers,optional" pve:"nameserver" doc:"DNS servers (default: the node's)."`
	SearchDomains []string                   `hcl:"search_domains,optional" pve:"searchdomain" doc:"The DNS search domains."`
	Password      secret.String              `hcl:"password,optional" doc:"Root's password, or its crypt hash."`
	SSHKeys       []string                   `hcl:"ssh_keys,optional" doc:"Root's public keys. Keys that were added in the container stay."`
	LXC           map[string]config.Repeated `hcl:"lxc,optional" doc:"Raw LXC keys, with or without the prefix \"lxc.\". An empty list removes a key." example:"{ \"lxc.apparmor.profile\" = \"unconfined\" }"`
	RootFS        *RootFS                    `hcl:"rootfs,block" doc:"Root file system (default at creation: 8G)."`
	Mounts        []Mount                    `hcl:"mount,block" doc:"A mount point."`
	NICs          []ContainerNIC             `hcl:"nic,block" doc:"A network interface."`
	Further
}

// Space is the place and size of a volume.
type Space struct {
	Storage string `hcl:"storage,optional" doc:"The volume's storage. Change it with move_disk."`
	Size    Size   `hcl:"size,optional" doc:"Size, such as \"32G\". Volumes cannot shrink."`
}

// Attachment is what a disk and a mount point share.
type Attachment struct {
	Volume string `hcl:"volume,optional" doc:"An existing volume or a path on the node, instead of a new volume. A VM's path must be under /dev."`
	Backup *bool  `hcl:"backup,optional" pve:"backup" doc:"Include in backups (default at creation: true)."`
	Ensure string `hcl:"ensure,optional" default:"present" oneof:"present detached absent" doc:"The value \"detached\" keeps the data; \"absent\" destroys it."`
}

// Disk is a disk of a VM.
type Disk struct {
	Slot string `hcl:"slot,label" doc:"Slot, such as scsi0 or virtio1."`
	Space
	Image string `hcl:"image,optional" doc:"Volume, path or URL to copy at creation."`
	Download
	Format   string `hcl:"format,optional" oneof:"raw qcow2 vmdk" doc:"Format at creation, on file-based storage."`
	Discard  *bool  `hcl:"discard,optional" also:"on=true ignore=false" pve:"discard" doc:"Return freed blocks to the storage (default at creation: true)."`
	IOThread *bool  `hcl:"iothread,optional" pve:"iothread" doc:"Use an I/O thread (default at creation: true, if supported)."`
	SSD      *bool  `hcl:"ssd,optional" pve:"ssd" doc:"Present the disk as an SSD."`
	Cache    string `hcl:"cache,optional" pve:"cache" oneof:"none writethrough writeback unsafe directsync" doc:"The cache mode."`
	Attachment
	Properties
}

// Download says how an image is fetched that is not on a storage yet.
type Download struct {
	Checksum     string `hcl:"checksum,optional" doc:"Required for HTTP: sha256:HEX, sha512:HEX, a checksum list's URL, or \"none\"."`
	ImageStorage string `hcl:"image_storage,optional" doc:"Storage for downloads (default: a suitable shared one, or \"local\")."`
}

// RootFS is the root file system of a container.
type RootFS struct {
	Space
	Properties
}

// Mount is a mount point of a container.
type Mount struct {
	Slot string `hcl:"slot,label" doc:"Slot, such as mp0."`
	Path string `hcl:"path,optional" pve:"mp" doc:"Path inside the container. Required at creation."`
	Space
	ReadOnly *bool `hcl:"read_only,optional" pve:"ro" doc:"Whether the mount point is read-only."`
	Attachment
	Properties
}

// CDROM is a CD-ROM drive.
type CDROM struct {
	Slot  string `hcl:"slot,label" doc:"Slot, such as ide2."`
	Image string `hcl:"image,optional" pve:"file" doc:"An ISO's volume ID or URL, or \"none\"."`
	Download
	Ensure string `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the drive should exist."`
}

// NIC is what the network interfaces of both kinds share.
type NIC struct {
	Slot     string `hcl:"slot,label" doc:"Slot, such as net0."`
	Bridge   string `hcl:"bridge,optional" pve:"bridge" doc:"Bridge or VNet (default at creation: vmbr0)."`
	VLAN     *int   `hcl:"vlan,optional" pve:"tag" min:"0" max:"4094" doc:"The VLAN tag, or 0 for none."`
	MAC      string `hcl:"mac,optional" pve:"macaddr" doc:"MAC address, only at creation (default: random)."`
	Firewall *bool  `hcl:"firewall,optional" pve:"firewall" doc:"Enable the firewall on this interface."`
	MTU      int    `hcl:"mtu,optional" pve:"mtu" min:"1" doc:"The MTU."`
	Address  string `hcl:"address,optional" pve:"ip" doc:"IPv4 address/prefix or \"dhcp\". VMs need cloud-init."`
	Gateway  string `hcl:"gateway,optional" pve:"gw" doc:"The IPv4 gateway."`
	Address6 string `hcl:"address6,optional" pve:"ip6" doc:"IPv6 address/prefix, \"dhcp\" or \"auto\"."`
	Gateway6 string `hcl:"gateway6,optional" pve:"gw6" doc:"The IPv6 gateway."`
	Ensure   string `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the interface should exist."`
}

// VMNIC is a network interface of a VM.
type VMNIC struct {
	NIC
	Model string `hcl:"model,optional" pve:"model" doc:"Model, such as e1000 (default at creation: virtio)."`
	Properties
}

// ContainerNIC is a network interface of a container.
type ContainerNIC struct {
	NIC
	Name string `hcl:"name,optional" pve:"name" doc:"Name inside the container (default at creation: eth0 for net0)."`
	Properties
}

// Device is a mapped device of a VM.
type Device struct {
	Slot    string `hcl:"slot,label" doc:"Slot, such as hostpci0, usb0 or virtiofs0."`
	Mapping string `hcl:"mapping" pve:"mapping" doc:"The name of the resource mapping."`
	Properties
}

// UEFI is the firmware of a VM and its EFI disk.
type UEFI struct {
	Storage    string `hcl:"storage,optional" doc:"EFI disk's storage (default at creation: the first disk's)."`
	SecureBoot *bool  `hcl:"secure_boot,optional" pve:"pre-enrolled-keys" doc:"Enroll Secure Boot keys, only at creation (default: true)."`
}

// TPM is the TPM of a VM.
type TPM struct {
	Storage string `hcl:"storage,optional" doc:"TPM state's storage (default at creation: the first disk's)."`
	Version string `hcl:"version,optional" pve:"version" oneof:"v1.2 v2.0" doc:"TPM version, fixed at creation (default: v2.0)."`
}

// CloudInit is what cloud-init sets up in a VM.
type CloudInit struct {
	User          *string           `hcl:"user,optional" pve:"ciuser" doc:"User to create (default: the image's)."`
	Password      secret.String     `hcl:"password,optional" doc:"The user's password, or its crypt hash."`
	SSHKeys       []string          `hcl:"ssh_keys,optional" pve:"sshkeys,array" doc:"The user's public SSH keys."`
	Nameservers   []string          `hcl:"nameservers,optional" pve:"nameserver" doc:"DNS servers (default: the node's)."`
	SearchDomains []string          `hcl:"search_domains,optional" pve:"searchdomain" doc:"The DNS search domains."`
	Upgrade       *bool             `hcl:"upgrade,optional" pve:"ciupgrade" doc:"Upgrade packages at first boot (default at creation: true)."`
	Snippets      map[string]string `hcl:"snippets,optional" pve:"cicustom,props" doc:"Snippets that replace generated user, network, meta or vendor data." example:"{ vendor = \"nas:snippets/agent.yaml\" }"`
	Storage       string            `hcl:"storage,optional" doc:"A new drive's storage (default: the first disk's)."`
}
