---- MODULE alternating_bit ----
\* The same model as examples/alternating_bit.py, without its state before the initial ones.
EXTENDS Naturals, Sequences
VARIABLE s
Values == {"x", "y"}
Without(queue, place) == SubSeq(queue, 1, place - 1) \o SubSeq(queue, place + 1, Len(queue))

Send == s.acked = s.bit /\ \E new \in Values :
    s' = [s EXCEPT !.sent = new, !.bit = 1 - @, !.messages = Append(@, <<1 - s.bit, new>>)]
SendAgain == s.acked # s.bit /\ s' = [s EXCEPT !.messages = Append(@, <<s.bit, s.sent>>)]
Receive == s.messages # <<>> /\
    s' = [s EXCEPT !.receivedBit = s.messages[1][1], !.received = s.messages[1][2], !.messages = Tail(@)]
Acknowledge == s' = [s EXCEPT !.acks = Append(@, s.receivedBit)]
ReceiveAck == s.acks # <<>> /\ s' = [s EXCEPT !.acked = s.acks[1], !.acks = Tail(@)]
Lose == \/ \E place \in DOMAIN s.messages : s' = [s EXCEPT !.messages = Without(@, place)]
        \/ \E place \in DOMAIN s.acks : s' = [s EXCEPT !.acks = Without(@, place)]

Init == \E one, other \in Values, b \in 0..1 :
    s = [sent |-> one, received |-> other, bit |-> b, acked |-> b, receivedBit |-> b, messages |-> <<>>, acks |-> <<>>]
Next == Send \/ SendAgain \/ Receive \/ Acknowledge \/ ReceiveAck \/ Lose
Repeats == Init /\ [][Next]_s /\ WF_s(SendAgain) /\ WF_s(Acknowledge)
Strong == Repeats /\ SF_s(Receive) /\ SF_s(ReceiveAck)
Weak == Repeats /\ WF_s(Receive) /\ WF_s(ReceiveAck)
ShortChannels == Len(s.messages) <= 2 /\ Len(s.acks) <= 2

Arrives == (s.sent = "x" /\ s.bit # s.acked) ~> (s.received = "x")
BitsDiffer == <>[](s.bit # s.receivedBit)
====
