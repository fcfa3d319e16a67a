rules: {functions: {a: {lambda: ["http://localhost:9001", "https://localhost:9002/"], ca: ca}, b: {http: "http://localhost/b"}}}
