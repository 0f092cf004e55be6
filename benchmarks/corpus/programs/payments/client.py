"""The client library of the payment service."""

import json
from contextlib import closing
from http.client import HTTPConnection, HTTPException

ATTEMPTS = 3


class Client:
    def __init__(self, host, port):
        self.host, self.port = host, port

    def call(self, method, path, headers):
        for _ in range(ATTEMPTS):
            try:
                with closing(HTTPConnection(self.host, self.port, timeout=2)) as connection:
                    connection.request(method, path, headers=headers)
                    response = connection.getresponse()
                    if response.status == 200:
                        return json.loads(response.read())
            except (OSError, HTTPException):
                continue
        raise TimeoutError("the payment service does not answer")

    def balance(self):
        return self.call("GET", "/balance", {})

    def pay(self, key, amount):
        return self.call("POST", f"/payments?amount={amount}", {"Idempotency-Key": key})
