---- MODULE simple_allocator ----
\* The same model as examples/simple_allocator.py.
EXTENDS Naturals
CONSTANTS C, R  \* the numbers of clients and resources
VARIABLES wanted, held
vars == <<wanted, held>>
Clients == 1..C
Parts(set) == SUBSET set \ {{}}
Free == {r \in 1..R : \A c \in Clients : r \notin held[c]}
Set(c, w, h) == wanted' = [wanted EXCEPT ![c] = w] /\ held' = [held EXCEPT ![c] = h]

Request(c) == wanted[c] = {} /\ held[c] = {} /\ \E some \in Parts(1..R) : Set(c, some, {})
Allocate(c) == \E some \in Parts(Free \cap wanted[c]) : Set(c, wanted[c] \ some, held[c] \cup some)
Return(c) == held[c] # {} /\ Set(c, wanted[c], {})
ReturnSome(c) == \E some \in Parts(held[c]) \ {held[c]} : Set(c, wanted[c], held[c] \ some)

Init == wanted = [c \in Clients |-> {}] /\ held = wanted
Next == \E c \in Clients : Request(c) \/ Allocate(c) \/ Return(c) \/ ReturnSome(c)
Strong == Init /\ [][Next]_vars /\ \A c \in Clients : WF_vars(Return(c)) /\ SF_vars(Allocate(c))
Weak == Init /\ [][Next]_vars /\ \A c \in Clients : WF_vars(Return(c)) /\ WF_vars(Allocate(c))

Obtains == (1 \in wanted[1]) ~> (1 \in held[1])
Satisfied == []<>(wanted[1] = {})
AllReturned == []<>(Free = 1..R)
====
