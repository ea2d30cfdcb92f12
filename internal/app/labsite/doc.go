// Package labsite builds the lab of a site: fresh hosts (Fresh), clusters in service (Formed, Sample), or the copy of
// the cluster in a snapshot (Copy). Access leads the site's addresses to the lab's machines.
//
// It is the one translation between pxrun's types and those of package lab, which shares no code with pxrun.
package labsite
