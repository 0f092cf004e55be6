// Package tester stands in for the course's package tester1: a disk, and annotations that do nothing.
package tester

import "time"

// Persister is the disk of one server, with the methods of all years. Each write is atomic, and durable at once.
type Persister struct{ state, snapshot []byte }

// MakePersister returns an empty disk.
func MakePersister() *Persister { return &Persister{} }

func clone(data []byte) []byte { return append([]byte{}, data...) }

func (p *Persister) Copy() *Persister                            { return &Persister{p.state, p.snapshot} }
func (p *Persister) Save(state, snapshot []byte)                 { p.state, p.snapshot = clone(state), clone(snapshot) }
func (p *Persister) SaveStateAndSnapshot(state, snapshot []byte) { p.Save(state, snapshot) }
func (p *Persister) SaveRaftState(state []byte)                  { p.state = clone(state) }
func (p *Persister) SaveSnapshot(snapshot []byte)                { p.snapshot = clone(snapshot) }
func (p *Persister) ReadRaftState() []byte                       { return clone(p.state) }
func (p *Persister) ReadSnapshot() []byte                        { return clone(p.snapshot) }
func (p *Persister) RaftStateSize() int                          { return len(p.state) }
func (p *Persister) SnapshotSize() int                           { return len(p.snapshot) }

// The course draws annotations on a timeline. Traces of the checker take its place.

func GetAnnotateTimestamp() int64                                 { return time.Now().UnixNano() }
func Annotate(_, _, _ string)                                     {}
func AnnotatePointColor(_, _, _, _ string)                        {}
func AnnotateInfo(_, _ string)                                    {}
func AnnotateInfoInterval(int64, string, string)                  {}
func AnnotateInterval(string, int64, string, string)              {}
func AnnotateIntervalColor(string, int64, string, string, string) {}
func AnnotateContinuous(_, _, _ string)                           {}
func AnnotateContinuousColor(_, _, _, _ string)                   {}
func AnnotateContinuousEnd(string)                                {}
