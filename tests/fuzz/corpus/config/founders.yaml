peer: { listen: "127.0.0.1:7401", founders: ["1=node1.example.org:7401", "2=192.0.2.2:7401", "3=[fd00::3]:7401"] }
