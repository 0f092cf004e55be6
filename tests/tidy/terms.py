"""The field's terms, by the words that they replace."""

STANDARD_TERMS = {
    r"mend(s|ed|ing)?": "fix",
    r"without bounds|sampled runs?": "random simulation",
    r"complete search(es)?": "exhaustive search",
    r"portable suite": "conformance suite",
    r"plant(s|ed)?": "seed",
    r"habits?": "deviation",
    r"depart(s|ures?)?": "divergence",
    r"reigns?": "term",
    r"(stands?|stood) for election": "campaign",
    r"state maps?": "protocol variant",
    r"machine code": "JIT compilation",
    r"changes? of members": "membership change",
    r"background (work|writes?)": "asynchronous storage",
    r"open (calls?|commands?|entry)": "pending",
    r"texts": "strings",
}
