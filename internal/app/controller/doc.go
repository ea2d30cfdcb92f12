// Package controller loads a site, plans, runs, resumes and reverts. Every front end goes through it with one Request.
// It reads no flags and writes to no terminal: a front end supplies a View, and a Prompter if somebody can be asked.
package controller
