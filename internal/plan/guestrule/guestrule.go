// Package guestrule describes the policies by guest ID that a site declares.
package guestrule

// Names are the policies that a guest can have.
var Names = []string{"migrate", "migrate_with_disks", "shutdown", "restart_container", "leave", "block"}

// Entry is a policy for one guest ID in a site.
type Entry struct {
	ID int
	// Cluster is empty if the policy applies to several clusters, of which most will not have the guest.
	Cluster string
	// Place names the block that has the policy.
	Place string
}
